package config

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Validate returns all problems in o. It changes nothing, but it reads some of the files that the
// proxy settings name.
func Validate(o Options) []Problem {
	v := &validator{options: &o}
	v.checkGeneral()
	if v.checkRole() {
		v.checkUnusedFlags()
		v.checkDependencies()
		v.checkExposure()
		v.checkSecrets()
		v.checkRoleRights()
	}
	v.checkTLS()
	v.checkListeners()
	v.checkStore()
	v.checkEtcd()
	v.checkProxy()
	v.checkCounter()
	v.checkMonitor()
	v.checkRun()
	v.checkVirtualAddresses()
	v.checkDirectReturn()
	return v.problems
}

// validator collects the problems in a set of options. It has a check method for each group of
// settings. Options.Given records whether a setting came from a flag, a variable or a file, so that
// a message can show the setting as the user wrote it.
type validator struct {
	options  *Options
	problems []Problem
}

// invalid records that a flag's value is invalid. rule says why, and example is a valid value.
func (v *validator) invalid(flag string, value any, rule, example string) {
	at := v.options.Given[flag]
	v.problems = append(v.problems, Problem{Where: at.format(flag, fmt.Sprint(value)), Rule: rule, Hint: at.format(flag, example)})
}

// report records a problem with a free-form hint, for cases that another value of the same flag
// would not fix.
func (v *validator) report(where, rule, hint string) {
	v.problems = append(v.problems, Problem{Where: where, Rule: rule, Hint: hint})
}

// format returns a setting in the notation of the source that set it.
func (v *validator) format(flag string, value any) string {
	return v.options.Given[flag].format(flag, fmt.Sprint(value))
}

// formatLike returns a setting of flag as an environment variable if the flag other was set by a
// variable, and otherwise as a command-line flag.
func (v *validator) formatLike(other, flag, value string) string {
	if v.options.Given[other].Kind == FromEnv {
		return envName(flag) + "=" + quoteShell(value)
	}
	return "--" + flag + "=" + quoteShell(value)
}

func (v *validator) checkOneOf(flag, value string, allowed ...string) {
	if slices.Contains(allowed, value) {
		return
	}
	v.invalid(flag, value, "must be one of "+strings.Join(allowed, ", "), orFirst(closestMatch(strings.ToLower(value), allowed), allowed))
}

// OneOf returns a problem if an argument of a subcommand is not one of the allowed values. prefix
// is the text that precedes the value on the command line, such as "--format=".
func OneOf(prefix, value string, allowed ...string) []Problem {
	if slices.Contains(allowed, value) {
		return nil
	}
	return []Problem{{Where: prefix + quoteShell(value), Rule: "must be one of " + strings.Join(allowed, ", "), Hint: prefix + orFirst(closestMatch(strings.ToLower(value), allowed), allowed)}}
}

// orFirst returns s or, if s is empty, the first element of all.
func orFirst(s string, all []string) string {
	if s == "" {
		return all[0]
	}
	return s
}

func (v *validator) checkRange(flag string, value, lowest, highest int, example string) {
	if value < lowest || value > highest {
		v.invalid(flag, value, fmt.Sprintf("must be from %d to %d", lowest, highest), example)
	}
}

func (v *validator) checkDuration(flag string, value, lowest, highest time.Duration, example string) {
	if value < lowest || value > highest {
		v.invalid(flag, value, fmt.Sprintf("must be from %s to %s", formatDuration(lowest), formatDuration(highest)), example)
	}
}

// formatDuration formats a duration without trailing zero units: 1m, not 1m0s.
func formatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// checkRole validates --role and reports whether it is valid, which the checks that depend on the
// roles require.
func (v *validator) checkRole() bool {
	ok := len(v.options.Role) > 0 || v.options.Run
	if !ok {
		v.invalid("role", "", "must name a role", All)
	}
	roles := append(Roles(), All)
	for _, r := range v.options.Role {
		if !slices.Contains(roles, r) {
			ok = false
			v.invalid("role", strings.Join(v.options.Role, ","), fmt.Sprintf("%q is not a role; must be any of %s, separated by commas", r, strings.Join(roles, ", ")), orFirst(closestMatch(strings.ToLower(r), roles), []string{All}))
		}
	}
	return ok
}

// checkUnusedFlags reports command-line flags that belong to a role that is not started. The same
// settings are allowed in the environment or a file, because several processes often share those.
func (v *validator) checkUnusedFlags() {
	for _, f := range allSettings().settings() {
		at, given := v.options.Given[f.Name]
		roles := rolesOf(f)
		if !given || at.Kind != FromFlag || len(roles) == 0 {
			continue
		}
		if roles[0] == runCommand {
			if !v.options.Run {
				v.report("--"+f.Name, "belongs to pingd run", "pingd run --"+f.Name+"="+f.Default+" -- gunicorn app.wsgi -b '0.0.0.0:$PORT'")
			}
			continue
		}
		if v.options.Command != "" {
			v.report("--"+f.Name, "is not used by pingd "+v.options.Command, "leave --"+f.Name+" out; pingd "+v.options.Command+" --help lists its flags")
			continue
		}
		// The user's program registers under the prefix, like a counter, and so do etcd clients.
		started := f.Name == "prefix" && (v.options.Run || v.options.ServesEtcd())
		for _, r := range roles {
			started = started || v.options.Starts(r)
		}
		if !started {
			v.report("--"+f.Name, "belongs to role "+strings.Join(roles, " or ")+", which is not started",
				"--role="+strings.Join(append(append([]string{}, v.options.Role...), roles[0]), ",")+", or leave --"+f.Name+" out")
		}
	}
}

// checkDependencies reports roles that lack a store or backends.
func (v *validator) checkDependencies() {
	o := v.options
	if o.Command != "" || o.Starts(Store) || len(o.Join) > 0 {
		return
	}
	roles := strings.Join(o.Role, ",")
	where := v.format("role", roles)
	join, backend := v.formatLike("role", "join", "127.0.0.1:"+DefaultRedisPort), v.formatLike("role", "backend", "127.0.0.1:8000")
	if o.Given["role"].Kind == FromEnv { // probably a container image, so the other roles run on other hosts
		join, backend = v.formatLike("role", "join", "store:"+DefaultRedisPort), v.formatLike("role", "backend", "app:8000")
	}
	if o.Run {
		v.report(where, "the program needs a store to register in", join+", or "+v.formatLike("role", "role", roles+",store"))
		return
	}
	if o.Starts(Counter) {
		v.report(where, "a counter needs a store", join+", or "+v.formatLike("role", "role", roles+",store"))
	}
	if o.Starts(Sentinel) {
		v.report(where, "a sentinel needs a store, here or at --join", join)
	}
	if o.Starts(Proxy) && len(o.Backend)+len(o.Route)+len(o.ProxyTCP) == 0 {
		v.report(where, "the proxy has no backend to forward to", backend+", or "+join+" for backends that register in the store")
	}
}
