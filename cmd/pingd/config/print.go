package config

import (
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

// Print writes the settings in the format of a configuration file, each with a comment that says
// where it was set. It omits the settings of roles that are not started, and never writes a secret.
func Print(w io.Writer, o Options) {
	g := &grammar{Options: o}
	for _, f := range newModel(g).settings() {
		if f.Name == "config" || f.Name == "check" || !o.uses(f) {
			continue
		}
		from := "default"
		if at, ok := o.Given[f.Name]; ok {
			from = at.String()
		}
		for _, value := range valuesOf(f) {
			line := f.Name + " = " + value
			if value == `""` {
				line = "# " + f.Name + " ="
			}
			fmt.Fprintf(w, "%-40s # %s\n", line, from)
		}
	}
	fmt.Fprintf(w, "# secret: %s\n", o.Secret)
	for _, s := range []struct {
		who    string
		secret Secret
		advice string // shown if they share the cluster secret
	}{
		{"operators", o.AdminSecret, "--admin-secret-file=FILE gives them a password that cannot join the cluster or decrypt private keys"},
		{"applications", o.AppSecret, "--app-secret-file=FILE gives them a password that cannot administer pingd or read its internal data"},
	} {
		switch {
		case s.secret.IsSet():
			fmt.Fprintf(w, "# secret of %s: set\n", s.who)
		case o.Secret.IsSet() && o.Starts(Store):
			fmt.Fprintf(w, "# secret of %s: the same; %s\n", s.who, s.advice)
		}
	}
}

// uses reports whether a process with these options reads the flag.
func (o *Options) uses(f *kong.Flag) bool {
	roles := rolesOf(f)
	for _, r := range roles {
		if o.Starts(r) {
			return true
		}
	}
	return len(roles) == 0
}

// valuesOf returns a flag's values as they are written in a file. There is one value, except for a
// list whose items may contain commas, which takes a line per item. A flag with the tag
// secret:"url" holds a URL that may contain a key, optionally followed by a request body; both are
// masked.
func valuesOf(f *kong.Flag) []string {
	switch v := f.Target.Interface().(type) {
	case time.Duration:
		return []string{formatDuration(v)}
	case []string:
		if len(v) == 0 || listSep(f.Value) == "," {
			return []string{quoteForFile(strings.Join(v, ","))}
		}
		quoted := make([]string, len(v))
		for i := range v {
			text := v[i]
			if f.Tag.Get("secret") == "url" {
				address, body := SplitPost(text)
				text = maskURL(address)
				if body != "" {
					text += " ***"
				}
			}
			quoted[i] = quoteForFile(text)
		}
		return quoted
	case string:
		if f.Tag.Get("secret") == "url" && v != "" {
			return []string{quoteForFile(maskURL(v))}
		}
		return []string{quoteForFile(v)}
	default:
		return []string{quoteForFile(fmt.Sprint(v))}
	}
}

// maskURL hides everything in a URL except its scheme and host, because the rest may contain a
// password.
func maskURL(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return "***"
	}
	return u.Scheme + "://" + u.Host + "/***"
}
