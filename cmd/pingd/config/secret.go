package config

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"pingd/proxy/tlscert"
)

// Secret holds a password, or several during a rotation: the first is sent, and all are accepted.
// When it is printed, logged or encoded, it shows only whether it is set. Lines returns the
// passwords.
type Secret struct{ lines []string }

// NewSecret returns the passwords in text, one per line. If there are none, the secret is unset.
func NewSecret(text string) Secret {
	var s Secret
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		line = strings.TrimSpace(line)
		if line != "" && !slices.Contains(s.lines, line) {
			s.lines = append(s.lines, line)
		}
	}
	return s
}

// byteOrderMark is what Windows programs put at the start of a UTF-8 file.
const byteOrderMark = "\ufeff"

// parseSecret parses the contents of a secret file, which may be in UTF-8 or UTF-16.
func parseSecret(text []byte) (Secret, error) {
	plain, err := tlscert.DecodeText(text)
	s := NewSecret(plain)
	if strings.HasPrefix(string(text), byteOrderMark) && s.IsSet() {
		// Older nodes read the mark as part of the password, so accept that form too.
		s.lines = append(s.lines, byteOrderMark+s.lines[0])
	}
	return s, err
}

// Lines returns the passwords, starting with the one to send. The result is empty if the secret is
// unset.
func (s Secret) Lines() []string { return slices.Clone(s.lines) }

// IsSet reports whether there is a password.
func (s Secret) IsSet() bool { return len(s.lines) > 0 }

// String returns "set" or "unset".
func (s Secret) String() string {
	if s.IsSet() {
		return "set"
	}
	return "unset"
}

// GoString hides the passwords from %#v.
func (s Secret) GoString() string { return s.String() }

// LogValue hides the passwords from log/slog.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// MarshalText hides the passwords from encoders.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// secretSetting describes one of the three secrets: the cluster secret (--secret-file), which gives
// all rights and lets stores join; the operators' secret (--admin-secret-file); and the
// applications' secret (--app-secret-file), which gives the fewest rights. Each can come from a
// file, or from an environment variable that holds the secret itself.
type secretSetting struct {
	flag   string
	file   func(*Options) *string // returns the field that holds the file's name
	secret func(*Options) *Secret // returns the field that holds the passwords
}

var secretSettings = []secretSetting{
	{"secret-file", func(o *Options) *string { return &o.SecretFile }, func(o *Options) *Secret { return &o.Secret }},
	{"admin-secret-file", func(o *Options) *string { return &o.AdminSecretFile }, func(o *Options) *Secret { return &o.AdminSecret }},
	{"app-secret-file", func(o *Options) *string { return &o.AppSecretFile }, func(o *Options) *Secret { return &o.AppSecret }},
}

// variable returns the name of the environment variable that holds the secret itself, such as
// PINGD_SECRET for --secret-file.
func (s *secretSetting) variable() string { return strings.TrimSuffix(envName(s.flag), "_FILE") }

// The configuration file and the secret file of the systemd service that the packages install.
const (
	ServiceConfig = "/etc/pingd.conf"
	ServiceSecret = "/etc/pingd.secret"
)

// credentialFile returns the file in which systemd passes the secret to the service, or "" if there
// is none. A unit passes it with LoadCredential=secret:FILE, admin-secret:FILE or app-secret:FILE.
// A file with only white space, which is the unit's fallback for a missing file, does not count.
//
// Outside the service, ServiceSecret is used by --check of the service's configuration and by
// subcommands that talk to the service.
func (s *secretSetting) credentialFile(o *Options, src Sources) string {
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

// OperatorPasswords returns the passwords that this process accepts from operators.
func (o *Options) OperatorPasswords() []string {
	return append(o.AdminSecret.Lines(), o.Secret.Lines()...)
}

// AdminLogins returns the passwords that this process tries at admin listeners. The cluster secret
// comes first, because all nodes know it.
func (o *Options) AdminLogins() []string {
	return append(o.Secret.Lines(), o.AdminSecret.Lines()...)
}

// StoreLogins returns the passwords that this process tries at the store, in order of decreasing
// rights.
func (o *Options) StoreLogins() []string { return append(o.AdminLogins(), o.AppSecret.Lines()...) }

// HasOnlyAppRights reports whether this process can log in to the store only as an application.
func (o *Options) HasOnlyAppRights() bool { return len(o.AdminLogins()) == 0 && o.AppSecret.IsSet() }

// minSecretLength is the minimum length of a password on a listener that other machines can reach.
// A shorter cluster secret causes only a warning, because clusters set up with an earlier version
// must still start.
const minSecretLength = 16

// checkSecrets validates the passwords. The arguments of v.report are the setting at fault, the
// problem and a hint.
func (v *validator) checkSecrets() {
	o := v.options
	// reachable holds the addresses of the cluster's own listeners that other machines can reach.
	_, reachable := v.exposedListeners()
	for i := range secretSettings {
		s := &secretSettings[i]
		lines, where := s.secret(o).lines, s.variable()
		if file := *s.file(o); file != "" {
			where = v.format(s.flag, file)
		}
		isClusterSecret := s.flag == "secret-file"
		for _, line := range lines {
			guessable := len(line) < minSecretLength && len(reachable) > 0 && !o.Insecure
			switch {
			case strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r == 0x7f }):
				v.report(where, "a secret must be a line of text without control characters", printSecretCommand)
			case !isClusterSecret && slices.Contains(o.Secret.lines, line):
				v.report(where, "is the same as the cluster's secret, which gives all rights", printSecretCommand)
			case s.flag == "app-secret-file" && slices.Contains(o.AdminSecret.lines, line):
				v.report(where, "is the same as the operators' secret, which gives all rights", printSecretCommand)
			case !isClusterSecret && guessable:
				v.report(where, "a secret of fewer than 16 characters can be guessed by anyone who can reach "+strings.Join(reachable, ", "), printSecretCommand)
			}
		}
		storeLacksClusterSecret := o.Command == "" && o.Starts(Store) && !o.Secret.IsSet()
		if !isClusterSecret && len(lines) > 0 && storeLacksClusterSecret {
			v.report(where, "also needs a cluster secret, which the stores use among themselves", "--secret-file=pingd.secret, created with "+createSecretCommand("pingd.secret"))
		}
	}
}

// AppsUseClusterSecret reports whether applications on other machines have to log in to this store
// with the cluster secret, because there is no application secret.
func (o *Options) AppsUseClusterSecret() bool {
	v := validator{options: o}
	_, reachable := v.exposedListeners()
	return o.Starts(Store) && o.Secret.IsSet() && !o.AppSecret.IsSet() && len(reachable) > 0
}

// checkRoleRights reports roles that cannot work with only the rights of an application.
func (v *validator) checkRoleRights() {
	if !v.options.HasOnlyAppRights() || v.options.Command != "" || v.options.Starts(Store) {
		return
	}
	for _, role := range []string{Sentinel, Monitor} {
		if v.options.Starts(role) {
			v.report(v.format("role", strings.Join(v.options.Role, ",")), "the application secret does not allow the "+role+" to read the cluster's state", "--admin-secret-file=FILE with the operators' secret")
		}
	}
}

// printSecretCommand is a shell command that prints a new secret.
const printSecretCommand = "head -c 24 /dev/urandom | base64"

// secretWarnings returns the problems with the cluster secret that do not prevent a start.
func (o *Options) secretWarnings() (warnings []string) {
	v := validator{options: o}
	_, reachable := v.exposedListeners()
	short := slices.ContainsFunc(o.Secret.lines, func(s string) bool { return len(s) < minSecretLength })
	if short && len(reachable) > 0 && !o.Insecure {
		warnings = append(warnings, "the cluster's secret has fewer than 16 characters and can be guessed by anyone who can reach "+strings.Join(reachable, ", ")+
			"; generate a better one with: "+printSecretCommand+", and rotate it without downtime: docs/security.md, Change a secret")
	}
	sharesACMEKeys := len(o.ProxyACME) > 0 && o.Command == "" && o.Starts(Proxy) && len(o.Join) > 0
	if sharesACMEKeys && !o.Secret.IsSet() {
		warnings = append(warnings, "without a secret no certificate is obtained or renewed, because its private key would be stored unencrypted"+
			"; start all processes with --secret-file=pingd.secret, created with "+createSecretCommand("pingd.secret"))
	}
	return warnings
}
