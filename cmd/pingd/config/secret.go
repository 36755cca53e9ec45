package config

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"pingd/proxy/tlscert"
)

// Secret is a password, or several while it is being changed: the first is used, all are
// accepted. Printed, logged or encoded it shows only whether it is set; Lines returns the
// passwords.
type Secret struct{ lines []string }

// NewSecret returns the passwords in text, one a line; without any it is "no secret".
func NewSecret(text string) Secret {
	var s Secret
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		if line = strings.TrimSpace(line); line != "" && !slices.Contains(s.lines, line) {
			s.lines = append(s.lines, line)
		}
	}
	return s
}

// bom is the mark with which Windows begins a file of UTF-8.
const bom = "\ufeff"

// parseSecret reads the content of a file of passwords, in UTF-8 or UTF-16.
func parseSecret(text []byte) (Secret, error) {
	plain, err := tlscert.Text(text)
	s := NewSecret(plain)
	if strings.HasPrefix(string(text), bom) && s.Set() {
		s.lines = append(s.lines, bom+s.lines[0]) // what nodes of 25a7ce5 read in this file
	}
	return s, err
}

// Lines returns the passwords, the one to use first; none when there is no secret.
func (s Secret) Lines() []string { return slices.Clone(s.lines) }

// Set reports whether there is a password.
func (s Secret) Set() bool { return len(s.lines) > 0 }

// String returns "set" or "unset".
func (s Secret) String() string {
	if s.Set() {
		return "set"
	}
	return "unset"
}

// GoString is String, for %#v.
func (s Secret) GoString() string { return s.String() }

// LogValue is String, for log/slog.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// MarshalText is String, for encoders.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// secretSetting is a setting for a secret: a file, or a variable with the secret itself.
type secretSetting struct {
	flag string
	file func(*Options) *string
	text func(*Options) *Secret
}

var secretSettings = []secretSetting{
	{"secret-file", func(o *Options) *string { return &o.SecretFile }, func(o *Options) *Secret { return &o.Secret }},
	{"admin-secret-file", func(o *Options) *string { return &o.AdminSecretFile }, func(o *Options) *Secret { return &o.AdminSecret }},
	{"app-secret-file", func(o *Options) *string { return &o.AppSecretFile }, func(o *Options) *Secret { return &o.AppSecret }},
}

// variable returns the variable with the secret itself: PINGD_SECRET for --secret-file.
func (s *secretSetting) variable() string { return strings.TrimSuffix(envName(s.flag), "_FILE") }

// The files of the service that the packages install: its settings, and the secret that its unit passes.
const (
	ServiceConfig = "/etc/pingd.conf"
	ServiceSecret = "/etc/pingd.secret"
)

// credential returns the file in which systemd passes the secret to a service, "" without one. A unit
// names it by LoadCredential=secret:FILE, admin-secret:FILE or app-secret:FILE. White space alone, the
// default in a unit for a missing file, is no secret. A check of the service's settings takes the file that
// the service would get, and so does a subcommand that talks to the service.
func (s *secretSetting) credential(o *Options, src Sources) string {
	const variable = "CREDENTIALS_DIRECTORY="
	i := slices.IndexFunc(src.Environ, func(kv string) bool { return strings.HasPrefix(kv, variable) })
	file := ""
	switch {
	case i >= 0 && src.Environ[i] != variable:
		file = filepath.Join(strings.TrimPrefix(src.Environ[i], variable), strings.TrimSuffix(s.flag, "-file"))
	case o.Check && o.Config == ServiceConfig && s.flag == "secret-file":
		file = ServiceSecret
	case s.flag == "secret-file" && o.mayUseServiceSecret(src):
		file = ServiceSecret
	default:
		return ""
	}
	if text, err := src.ReadFile(file); err != nil || len(bytes.TrimSpace(text)) == 0 {
		return ""
	}
	return file
}

// Operators returns the passwords that this process accepts from operators.
func (o *Options) Operators() []string { return append(o.AdminSecret.Lines(), o.Secret.Lines()...) }

// AdminLogins returns those by which it logs in to admin listeners. The cluster's secret comes
// first: all nodes know it.
func (o *Options) AdminLogins() []string {
	return append(o.Secret.Lines(), o.AdminSecret.Lines()...)
}

// StoreLogins returns those by which it logs in to the store, that with the most rights first.
func (o *Options) StoreLogins() []string { return append(o.AdminLogins(), o.AppSecret.Lines()...) }

// Limited reports whether this process has only the rights of an application at the store.
func (o *Options) Limited() bool { return len(o.AdminLogins()) == 0 && o.AppSecret.Set() }

// leastSecret is the length from which on a password may be used beyond loopback. The cluster's
// own may be shorter, with a warning: a cluster of an earlier version must start.
const leastSecret = 16

// secrets checks the passwords.
func (v *validator) secrets() {
	o := v.o
	_, reachable := v.reachable()
	for i := range secretSettings {
		s := &secretSettings[i]
		lines, where := s.text(o).lines, s.variable()
		if file := *s.file(o); file != "" {
			where = v.spell(s.flag, file)
		}
		for _, line := range lines {
			switch {
			case strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r == 0x7f }):
				v.report(where, "a secret must be a line of text without control characters", newSecret)
			case s.flag != "secret-file" && slices.Contains(o.Secret.lines, line):
				v.report(where, "is the same as the cluster's secret, which gives all rights", newSecret)
			case s.flag == "app-secret-file" && slices.Contains(o.AdminSecret.lines, line):
				v.report(where, "is the same as the operators' secret, which gives all rights", newSecret)
			case s.flag != "secret-file" && len(line) < leastSecret && len(reachable) > 0 && !o.Insecure:
				v.report(where, "a secret of less than 16 characters can be guessed by who reaches "+strings.Join(reachable, ", "), newSecret)
			}
		}
		if s.flag != "secret-file" && len(lines) > 0 && !o.Secret.Set() && o.Command == "" && o.Starts(Store) {
			v.report(where, "needs a secret of the cluster too, for the stores themselves", "--secret-file=pingd.secret, made by "+makeSecret("pingd.secret"))
		}
	}
}

// OneForAll reports whether applications elsewhere log in to this store by the cluster's secret.
func (o *Options) OneForAll() bool {
	v := validator{o: o}
	_, reachable := v.reachable()
	return o.Starts(Store) && o.Secret.Set() && !o.AppSecret.Set() && len(reachable) > 0
}

// ownRights reports roles that need more than the rights of an application.
func (v *validator) ownRights() {
	if !v.o.Limited() || v.o.Command != "" || v.o.Starts(Store) {
		return
	}
	for _, role := range []string{Sentinel, Monitor} {
		if v.o.Starts(role) {
			v.report(v.spell("role", strings.Join(v.o.Role, ",")), "the secret of applications does not show the "+role+" the cluster", "--admin-secret-file=FILE with that of operators")
		}
	}
}

// newSecret is the shell command that prints a secret.
const newSecret = "head -c 24 /dev/urandom | base64"

// secretWarnings returns likely mistakes about the cluster's secret that do not prevent the start.
func (o *Options) secretWarnings() (warnings []string) {
	v := validator{o: o}
	_, reachable := v.reachable()
	short := slices.ContainsFunc(o.Secret.lines, func(s string) bool { return len(s) < leastSecret })
	if short && len(reachable) > 0 && !o.Insecure {
		warnings = append(warnings, "the cluster's secret has less than 16 characters and can be guessed by who reaches "+strings.Join(reachable, ", ")+
			"; make a better one: "+newSecret+", and change it without a gap: docs/security.md, Change a secret")
	}
	if len(o.ProxyACME) > 0 && o.Command == "" && o.Starts(Proxy) && !o.Secret.Set() && len(o.Join) > 0 {
		warnings = append(warnings, "without a secret no certificate is obtained or renewed, because its private key would lie in the store in the clear"+
			"; start all processes with --secret-file=pingd.secret, made by "+makeSecret("pingd.secret"))
	}
	return warnings
}
