package config

import (
	"fmt"
	"strings"
	"time"
)

// Validate returns every rule that o breaks. It is a pure function of o.
func Validate(o Options) []Problem {
	v := &validator{o: &o}
	v.general()
	if v.role() {
		v.foreign()
		v.needs()
		v.exposure()
		v.secrets()
		v.ownRights()
	}
	v.tls()
	v.listeners()
	v.store()
	v.proxy()
	v.counter()
	v.monitor()
	v.run()
	v.addresses()
	v.directReturn()
	return v.problems
}

type validator struct {
	o        *Options
	problems []Problem
}

// invalid records that the value of a flag breaks a rule; example is a valid value.
func (v *validator) invalid(flag string, value any, rule, example string) {
	at := v.o.Given[flag]
	v.problems = append(v.problems, Problem{at.spell(flag, fmt.Sprint(value)), rule, at.spell(flag, example)})
}

// report records a problem that another value of the same flag does not solve.
func (v *validator) report(where, rule, hint string) {
	v.problems = append(v.problems, Problem{where, rule, hint})
}

// spell writes a setting in the notation of the place where it was set.
func (v *validator) spell(flag string, value any) string {
	return v.o.Given[flag].spell(flag, fmt.Sprint(value))
}

// inNotationOf writes a setting of flag in the notation of another one: as a variable if that was
// set by a variable.
func (v *validator) inNotationOf(other, flag, value string) string {
	if v.o.Given[other].Kind == FromEnv {
		return envName(flag) + "=" + quoteShell(value)
	}
	return "--" + flag + "=" + quoteShell(value)
}

func (v *validator) oneOf(flag, value string, allowed ...string) {
	if contains(allowed, value) {
		return
	}
	v.invalid(flag, value, "must be one of "+strings.Join(allowed, ", "), orFirst(nearest(strings.ToLower(value), allowed), allowed))
}

// OneOf returns a problem if an argument of a subcommand is not one of the allowed values.
// prefix is what stands before it on the command line, such as "--format=".
func OneOf(prefix, value string, allowed ...string) []Problem {
	if contains(allowed, value) {
		return nil
	}
	return []Problem{{prefix + quoteShell(value), "must be one of " + strings.Join(allowed, ", "), prefix + orFirst(nearest(strings.ToLower(value), allowed), allowed)}}
}

func orFirst(s string, all []string) string {
	if s == "" {
		return all[0]
	}
	return s
}

func (v *validator) count(flag string, value, least, most int, example string) {
	if value < least || value > most {
		v.invalid(flag, value, fmt.Sprintf("must be from %d to %d", least, most), example)
	}
}

func (v *validator) duration(flag string, value, least, most time.Duration, example string) {
	if value < least || value > most {
		v.invalid(flag, value, fmt.Sprintf("must be from %s to %s", short(least), short(most)), example)
	}
}

// short writes a duration without its zero parts: 1m, not 1m0s.
func short(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// role checks --role, and reports whether the rules that depend on it can be checked.
func (v *validator) role() bool {
	ok := len(v.o.Role) > 0 || v.o.Run
	if !ok {
		v.invalid("role", "", "must name a role", All)
	}
	roles := append(Roles(), All)
	for _, r := range v.o.Role {
		if !contains(roles, r) {
			ok = false
			v.invalid("role", strings.Join(v.o.Role, ","), fmt.Sprintf("%q is not a role; must be any of %s, separated by commas", r, strings.Join(roles, ", ")), orFirst(nearest(strings.ToLower(r), roles), []string{All}))
		}
	}
	return ok
}

func contains(all []string, s string) bool {
	for _, a := range all {
		if a == s {
			return true
		}
	}
	return false
}

// foreign reports flags on the command line of a role that is not started. Such settings in
// the environment or a file are fine, because several processes often share these.
func (v *validator) foreign() {
	for _, f := range allSettings().settings() {
		at, given := v.o.Given[f.Name]
		roles := rolesOf(f)
		if !given || at.Kind != FromFlag || len(roles) == 0 {
			continue
		}
		if roles[0] == runCommand {
			if !v.o.Run {
				v.report("--"+f.Name, "belongs to pingd run", "pingd run --"+f.Name+"="+f.Default+" -- gunicorn app.wsgi -b '0.0.0.0:$PORT'")
			}
			continue
		}
		if v.o.Command != "" {
			v.report("--"+f.Name, "is not used by pingd "+v.o.Command, "leave --"+f.Name+" out; pingd "+v.o.Command+" --help lists its flags")
			continue
		}
		started := v.o.Run && f.Name == "prefix"
		for _, r := range roles {
			started = started || v.o.Starts(r)
		}
		if !started {
			v.report("--"+f.Name, "belongs to role "+strings.Join(roles, " or ")+", which is not started",
				"--role="+strings.Join(append(append([]string{}, v.o.Role...), roles[0]), ",")+", or leave --"+f.Name+" out")
		}
	}
}

// needs reports roles that lack a store or servers.
func (v *validator) needs() {
	o := v.o
	if o.Command != "" || o.Starts(Store) || len(o.Join) > 0 {
		return
	}
	roles := strings.Join(o.Role, ",")
	where := v.spell("role", roles)
	join, backend := v.inNotationOf("role", "join", "127.0.0.1:"+DefaultRedisPort), v.inNotationOf("role", "backend", "127.0.0.1:8000")
	if o.Given["role"].Kind == FromEnv { // set by a container image: the others run on other hosts
		join, backend = v.inNotationOf("role", "join", "store:"+DefaultRedisPort), v.inNotationOf("role", "backend", "app:8000")
	}
	if o.Run {
		v.report(where, "the program needs a store to register in", join+", or "+v.inNotationOf("role", "role", roles+",store"))
		return
	}
	if o.Starts(Counter) {
		v.report(where, "a counter needs a store", join+", or "+v.inNotationOf("role", "role", roles+",store"))
	}
	if o.Starts(Sentinel) {
		v.report(where, "a sentinel needs a store, here or at --join", join)
	}
	if o.Starts(Proxy) && len(o.Backend)+len(o.Route)+len(o.ProxyTCP) == 0 {
		v.report(where, "the proxy has no server to forward to", backend+", or "+join+" for those that register")
	}
}
