package config

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"pingd/cmd/pingd/config/conftext"
)

// MaxFile is the largest configuration file read, in bytes.
const MaxFile = 1 << 20

var errLarge = fmt.Errorf("is larger than %d bytes", MaxFile)

// ReadFile returns the text of a file with settings or a secret. Of a larger one, or a device, it
// reads no more than MaxFile.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, MaxFile+1))
	if err == nil && len(text) > MaxFile {
		return nil, errLarge
	}
	return text, err
}

// Setting is one line of a configuration file.
type Setting struct {
	Key, Value string
	Line       int // from 1
}

// ParseFile reads the text of a configuration file. Each line is empty, a comment
// or a setting:
//
//	# the proxy in front
//	role    = proxy
//	backend = 127.0.0.1:9001 weight=3
//	backend = 127.0.0.1:9002            # a list grows with each line
//	prefix  = " spaces # kept "
//
// A key is a flag's name without its dashes. A # starts a comment at the beginning of a line
// or after white space; a value in double quotes is taken literally. Invalid lines are
// returned as problems, beside the settings of the others. name is that of the file, for the
// problems.
func ParseFile(name, text string) ([]Setting, []Problem) {
	var settings []Setting
	var problems []Problem
	if len(text) > MaxFile {
		return nil, []Problem{{Where: name, Rule: errLarge.Error(), Hint: "--config takes a file of lines such as: role = proxy"}}
	}
	text = strings.TrimPrefix(text, "\ufeff")
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n") // else a comment would go on in the next line
	text = conftext.AsTyped(text)
	for i, line := range strings.Split(text, "\n") {
		s, rule := parseLine(line)
		switch {
		case rule != "":
			hint := `write a flag's name, = and a value, such as: role = proxy`
			if rule == hasSection {
				hint = "delete this line"
			}
			problems = append(problems, Problem{Where: fmt.Sprintf("%s:%d", name, i+1), Rule: rule, Hint: hint})
		case s.Key != "":
			s.Line = i + 1
			settings = append(settings, s)
		}
	}
	return settings, problems
}

// parseLine returns the setting in a line, without a key for an empty line or a comment, or
// the rule that the line breaks.
func parseLine(line string) (s Setting, rule string) {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == '#' || line[0] == ';' {
		return Setting{}, ""
	}
	if !utf8.ValidString(line) {
		return Setting{}, "is not UTF-8 text"
	}
	if line[0] == '[' {
		return Setting{}, hasSection
	}
	key, value, ok := cutKey(line)
	if !ok {
		return Setting{}, "is not a setting"
	}
	value, rule = parseValue(strings.TrimSpace(value))
	if strings.ContainsFunc(value, func(r rune) bool { return unicode.IsControl(r) && r != '\t' }) {
		rule = "contains a control character"
	}
	return Setting{Key: key, Value: value}, rule
}

const hasSection = "is a section: this file has none"

// cutKey splits a line into key and value. The key may be written as other programs have it: like a
// variable, PINGD_LOG_LEVEL, or followed by a colon.
func cutKey(line string) (key, value string, ok bool) {
	for _, separator := range []string{"=", ":"} {
		key, value, found := strings.Cut(line, separator)
		key = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(key), "export "))
		key = strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(key, "--")), "_", "-")
		if key = strings.TrimPrefix(key, "pingd-"); found && isKey(key) {
			return key, value, true
		}
	}
	return "", "", false
}

// unquoteList turns a list as TOML and YAML have it, ["h1", "h2"], into h1,h2. An address of IPv6 has
// no quote behind its bracket.
func unquoteList(v string) (list string, ok bool) {
	if len(v) < 4 || v[0] != '[' || v[1] != '"' && v[1] != '\'' || v[len(v)-1] != ']' {
		return "", false
	}
	parts := strings.Split(v[1:len(v)-1], ",")
	for i, p := range parts {
		parts[i] = strings.Trim(strings.TrimSpace(p), `"'`)
	}
	return strings.Join(parts, ","), true
}

// parseValue removes quotes and a comment from a value without white space around it.
func parseValue(v string) (value, rule string) {
	if list, ok := unquoteList(v); ok {
		return list, ""
	}
	if len(v) > 1 && v[0] == '\'' && strings.IndexByte(v[1:], '\'') == len(v)-2 {
		return v[1 : len(v)-1], ""
	}
	if !strings.HasPrefix(v, `"`) {
		for i := range len(v) {
			if v[i] == '#' && (i == 0 || v[i-1] == ' ' || v[i-1] == '\t') {
				return strings.TrimSpace(v[:i]), ""
			}
		}
		return v, ""
	}
	value, rest, ok := strings.Cut(v[1:], `"`)
	if !ok {
		return "", "has no closing quote"
	}
	if rest = strings.TrimSpace(rest); rest != "" && rest[0] != '#' {
		return "", "has text after the closing quote"
	}
	return value, ""
}

func isKey(s string) bool {
	for i := range len(s) {
		c := s[i]
		if !(c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c == '-') {
			return false
		}
	}
	return s != ""
}

// quoteFile writes a value so that ParseFile reads it back. This does not work for a double
// quote in a value that needs quotes; no setting needs one.
func quoteFile(v string) string {
	if v != "" && strings.ContainsRune(`"'[`, rune(v[0])) || strings.ContainsAny(v, "#") || v != strings.TrimSpace(v) || v == "" {
		return `"` + v + `"`
	}
	return v
}
