package importer

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode"

	"pingd/cmd/pingd/config/conftext"
	"pingd/proxy/router"
	"pingd/proxy/upstream"
)

// Kind identifies the program that a file configures.
type Kind = conftext.Kind

// The kinds that File translates.
const (
	HAProxy  = conftext.HAProxy
	Nginx    = conftext.Nginx
	Caddy    = conftext.Caddy
	Traefik  = conftext.Traefik
	Confd    = conftext.Confd
	Compose  = conftext.Compose
	Redis    = conftext.Redis
	Sentinel = conftext.Sentinel
)

// Setting is a setting of pingd.
type Setting struct{ Key, Value string }

// Missing is a part of the file without a counterpart.
type Missing struct {
	Place     string // such as "line 3"
	Text, Why string
}

// Result is what a file becomes.
type Result struct {
	Kind     Kind
	Settings []Setting
	Text     string // of a compose file, which has the settings in it
	Missing  []Missing
	// Notes say what pingd does in another way; nothing is missing.
	Notes []string

	missing []missing
}

type missing struct {
	at        place
	text, why string
}

// ErrUnknown is returned for a file of another kind.
var ErrUnknown = errors.New("is no configuration of HAProxy, nginx, Caddy, Traefik, confd, Redis or Sentinel, and no compose file")

// ErrEmpty is returned for a file without any text.
var ErrEmpty = errors.New("is empty")

// Surroundings are what a file refers to.
type Surroundings struct {
	// Include returns the texts of the files that a pattern names, by name.
	Include func(pattern string) map[string]string
	// Env returns a variable of the environment.
	Env func(name string) string
}

// File translates the text of a file, with the files that it includes.
func File(text string, with Surroundings) (*Result, error) {
	text = unix(text)
	if include := with.Include; include != nil {
		with.Include = func(pattern string) map[string]string {
			files := maps.Clone(include(pattern))
			for name := range files {
				files[name] = unix(files[name])
			}
			return files
		}
	}
	if strings.TrimSpace(text) == "" {
		return nil, ErrEmpty
	}
	r := &Result{Kind: conftext.KindOf(text)}
	if err := r.translate(text, with); err != nil {
		return nil, err
	}
	r.checkSettings()
	slices.SortStableFunc(r.missing, func(a, b missing) int {
		return cmp.Or(strings.Compare(a.at.file, b.at.file), a.at.line-b.at.line)
	})
	for _, m := range slices.Compact(r.missing) {
		r.Missing = append(r.Missing, Missing{m.at.String(), m.text, m.why})
	}
	return r, nil
}

// translate translates a text of r.Kind.
func (r *Result) translate(text string, with Surroundings) error {
	switch r.Kind {
	case HAProxy:
		translateHAProxy(r, text, with)
	case Nginx:
		return translateNginx(r, text, with)
	case Caddy:
		return translateCaddy(r, text, with)
	case Traefik:
		translateTraefik(r, text, with)
	case Compose:
		return translateCompose(r, text, with)
	case Confd:
		translateConfd(r, text, with)
	case Redis, Sentinel:
		translateRedis(r, text)
	default:
		return ErrUnknown
	}
	return nil
}

// unix returns a text with its lines ended as on Unix, and AsTyped. A compose file stays as it is: most of it is kept.
func unix(text string) string {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimPrefix(text, "\ufeff"))
	if conftext.KindOf(text) == Compose {
		return strings.ReplaceAll(text, "\u00a0", " ")
	}
	return conftext.NormalizeTypography(text)
}

// checkSettings takes out what pingd would refuse, such as a header that the proxy sets itself.
func (r *Result) checkSettings() {
	r.Settings = slices.DeleteFunc(r.Settings, func(s Setting) bool {
		if strings.Contains(s.Value, "{$") {
			return false // a value has to be put in
		}
		var err error
		switch s.Key {
		case "route":
			_, err = router.ParseSpec(s.Value)
		case "proxy-tcp":
			_, _, err = router.ParseTCP(s.Value)
		case "backend":
			_, err = upstream.Parse("", s.Value)
		}
		if err != nil {
			r.miss(place{}, s.Key+" = "+s.Value, err.Error())
		}
		return err != nil
	})
}

// note adds a remark about something that pingd does in another way.
func (r *Result) note(text string) {
	if !slices.Contains(r.Notes, text) {
		r.Notes = append(r.Notes, text)
	}
}

// set gives a setting a value; the last one counts.
func (r *Result) set(key, value string) {
	for i := range r.Settings {
		if r.Settings[i].Key == key {
			r.Settings[i].Value = value
			return
		}
	}
	r.add(key, value)
}

// add adds a value to a list.
func (r *Result) add(key, value string) {
	if s := (Setting{key, value}); !slices.Contains(r.Settings, s) {
		r.Settings = append(r.Settings, s)
	}
}

// has reports whether a setting has a value.
func (r *Result) has(key string) bool {
	return slices.ContainsFunc(r.Settings, func(s Setting) bool { return s.Key == key })
}

func (r *Result) miss(at place, text, why string) {
	r.missing = append(r.missing, missing{at, text, why})
}

// Write writes the settings as a file for --config, and then what is missing as comments.
func (r *Result) Write(w io.Writer) error {
	var b strings.Builder
	b.WriteString(r.Text)
	for _, s := range r.Settings {
		value := printable(s.Value)
		if strings.ContainsRune(value, '#') || value != "" && strings.ContainsRune(`"'[`, rune(value[0])) {
			value = `"` + value + `"`
		}
		fmt.Fprintf(&b, "%s = %s\n", s.Key, value)
	}
	for _, n := range r.Notes {
		fmt.Fprintf(&b, "\n# %s\n", printable(n))
	}
	for _, m := range r.Missing {
		fmt.Fprintf(&b, "\n# %s: %.200s\n#   %s\n", printable(m.Place), printable(m.Text), printable(m.Why))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// printable replaces control characters: a quoted text may hold the end of a line.
func printable(s string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsControl(c) {
			return ' '
		}
		return c
	}, strings.ToValidUTF8(s, "?"))
}

// value escapes a text in an option of a route.
func value(s string) string {
	return strings.NewReplacer("%", "%25", " ", "%20", "\t", "%20", "\n", "%0A", "\r", "%0D").Replace(s)
}
