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

// MaxFileSize is the maximum size of a configuration file, in bytes.
const MaxFileSize = 1 << 20

var errFileTooLarge = fmt.Errorf("is larger than %d bytes", MaxFileSize)

// ReadFile reads a configuration or secret file. It returns an error as soon as the file exceeds
// MaxFileSize, so it is safe to use on a device.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, MaxFileSize+1))
	if err == nil && len(text) > MaxFileSize {
		return nil, errFileTooLarge
	}
	return text, err
}

// Setting is one line of a configuration file.
type Setting struct {
	Key, Value string
	Line       int // starting at 1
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
// A key is a flag's name without the leading dashes. A # starts a comment at the beginning of a
// line or after white space. A value in double quotes is taken literally. ParseFile returns the
// valid settings and a problem for each invalid line; name is the file name used in problems.
func ParseFile(name, text string) ([]Setting, []Problem) {
	var settings []Setting
	var problems []Problem
	if len(text) > MaxFileSize {
		return nil, []Problem{{Where: name, Rule: errFileTooLarge.Error(), Hint: "--config takes a file of lines such as: role = proxy"}}
	}
	text = strings.TrimPrefix(text, "\ufeff")
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n") // a lone CR must end a comment too
	text = conftext.NormalizeTypography(text)
	for i, line := range strings.Split(text, "\n") {
		s, rule := parseLine(line)
		switch {
		case rule != "":
			hint := `write NAME = VALUE with the name of a flag, such as: role = proxy`
			if rule == ruleNoSections {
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

// parseLine parses one line. The setting's key is empty for a blank line or a comment. If the line
// is invalid, rule says why.
func parseLine(line string) (s Setting, rule string) {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == '#' || line[0] == ';' {
		return Setting{}, ""
	}
	if !utf8.ValidString(line) {
		return Setting{}, "is not UTF-8 text"
	}
	if line[0] == '[' {
		return Setting{}, ruleNoSections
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

const ruleNoSections = "is a section header, but this file has no sections"

// cutKey splits a line into key and value. It tolerates the notations of other programs: a key
// written like an environment variable (PINGD_LOG_LEVEL), and a colon instead of the equals sign.
func cutKey(line string) (key, value string, ok bool) {
	for _, separator := range []string{"=", ":"} {
		key, value, found := strings.Cut(line, separator)
		key = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(key), "export "))
		key = strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(key, "--")), "_", "-")
		key = strings.TrimPrefix(key, "pingd-")
		if found && isKey(key) {
			return key, value, true
		}
	}
	return "", "", false
}

// unquoteList converts a TOML or YAML list, ["h1", "h2"], to h1,h2. It requires a quote after the
// bracket, which distinguishes a list from an IPv6 address.
func unquoteList(v string) (list string, ok bool) {
	if len(v) < 4 || v[0] != '[' || (v[1] != '"' && v[1] != '\'') || v[len(v)-1] != ']' {
		return "", false
	}
	parts := strings.Split(v[1:len(v)-1], ",")
	for i, p := range parts {
		parts[i] = strings.Trim(strings.TrimSpace(p), `"'`)
	}
	return strings.Join(parts, ","), true
}

// parseValue removes quotes and a trailing comment from v, which must not have surrounding white
// space.
func parseValue(v string) (value, rule string) {
	if list, ok := unquoteList(v); ok {
		return list, ""
	}
	if len(v) > 1 && v[0] == '\'' && strings.IndexByte(v[1:], '\'') == len(v)-2 { // all of v is in single quotes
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
	rest = strings.TrimSpace(rest)
	if rest != "" && rest[0] != '#' {
		return "", "has text after the closing quote"
	}
	return value, ""
}

func isKey(s string) bool {
	for i := range len(s) {
		c := s[i]
		isLowerOrDigit := ('a' <= c && c <= 'z') || ('0' <= c && c <= '9')
		if !isLowerOrDigit && c != '-' {
			return false
		}
	}
	return s != ""
}

// quoteForFile quotes a value if ParseFile would otherwise not read it back unchanged. It cannot
// represent a value that needs quotes and also contains a double quote; no setting has such a
// value.
func quoteForFile(v string) string {
	if v == "" || strings.ContainsRune(`"'[`, rune(v[0])) || strings.Contains(v, "#") || v != strings.TrimSpace(v) {
		return `"` + v + `"`
	}
	return v
}
