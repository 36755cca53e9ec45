package config

import (
	"regexp"
	"strings"
)

// injectedVariable matches the variables that Kubernetes sets for a Service (and Docker for a link)
// whose name begins with pingd. They are not settings.
var injectedVariable = regexp.MustCompile(`^PINGD_(.*_)?(SERVICE_HOST|SERVICE_PORT(_.*)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?|ENV_.*)$`)

// monitorVariables maps variables that containers conventionally use to monitor their host to the
// equivalent flags.
var monitorVariables = map[string]string{"HOST_PROC": "monitor-proc", "HOST_SYS": "monitor-sys", "HOST_ROOT": "monitor-root"}

// readEnvironment returns the settings in environ ("KEY=value" lines), keyed by flag name, and a
// warning for each unknown variable. A secret such as PINGD_SECRET is keyed by the flag for its
// file, such as secret-file. An empty variable counts as unset, because Docker Compose passes an
// unset variable as an empty one.
func (m *model) readEnvironment(environ []string) (values, secrets map[string]string, warnings []string) {
	values, secrets = map[string]string{}, map[string]string{}
	byVariable := map[string]string{} // the flag of each variable
	secretOf := map[string]string{}   // the flag for the file of each variable that holds a secret
	var variables []string            // all known variables, for suggestions
	for i := range secretSettings {
		s := &secretSettings[i]
		secretOf[s.variable()] = s.flag
		variables = append(variables, s.variable())
	}
	for _, name := range m.names() {
		byVariable[envName(name)] = name
		variables = append(variables, envName(name))
	}
	for _, kv := range environ {
		variable, value, _ := strings.Cut(kv, "=")
		// A variable such as HOST_PROC only fills a gap: the PINGD_ variable for the same flag
		// wins, whichever comes first.
		if flag, ok := monitorVariables[variable]; ok && value != "" && values[flag] == "" {
			values[flag] = value
			m.given[flag] = Source{Kind: FromEnv, Name: variable} // for error messages
		}
		flag, known := byVariable[variable]
		switch {
		case !strings.HasPrefix(variable, "PINGD_") || value == "": // ignored
		case secretOf[variable] != "":
			secrets[secretOf[variable]] = value
		case known:
			values[flag] = value
			m.given[flag] = Source{Kind: FromEnv, Name: variable}
		case variable == "PINGD_PORT" && checkPort(value, 1) == "": // Kubernetes sets it to a URL
			warnings = append(warnings, "environment variable PINGD_PORT is not a setting of pingd; to set the HTTP port, use PINGD_PROXY_ADDR=:"+value)
		case injectedVariable.MatchString(variable) || strings.HasPrefix(variable, "PINGD_TEST_"): // ignored without a warning
		default:
			w := "environment variable " + variable + " is not a setting of pingd"
			if n := closestMatch(variable, variables); n != "" {
				w += "; did you mean " + n + "?"
			}
			warnings = append(warnings, w)
		}
	}
	return values, secrets, warnings
}
