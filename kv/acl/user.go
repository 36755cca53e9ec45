package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"slices"
	"strings"

	"pingd/kv/resp"
)

// User is what ACL SETUSER sets: who may log in, and what that client may do. It never changes.
type User struct {
	On        bool
	NoPass    bool     // every password is right
	Passwords []string // their SHA-256 in hexadecimal

	sanitize  string // the last of two rules that have no effect, or ""
	selectors []selector

	// legacy makes Check work as in 0.2, for the scripts in log entries below Level.
	legacy bool
}

// NewUser returns a user as it is after its creation: it may neither log in nor do anything.
func NewUser() *User { return &User{selectors: make([]selector, 1)} }

// ruleError is an error of a rule, with the text of Redis.
type ruleError string

func (e ruleError) Error() string { return string(e) }

const (
	errSyntax       = ruleError("Syntax error")
	errUnknownName  = ruleError("Unknown command or category name in ACL")
	errNoPassword   = ruleError("The password you are trying to remove from the user does not exist")
	errBadHash      = ruleError("The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
	errFirstArg     = ruleError("Allowing first-arg of a subcommand is not supported")
	errAfterAllKeys = ruleError("Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any " +
		"effect. Try 'resetkeys' to start with an empty list of patterns")
	errAfterAllChannels = ruleError("Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any " +
		"effect. Try 'resetchannels' to start with an empty list of channels")
)

// With returns the user after the rules of ACL SETUSER. The text of an error is that of Redis,
// without its code.
func (u *User) With(rules []string) (*User, error) {
	rules, err := joinSelectors(rules)
	if err != nil {
		return nil, err
	}
	next := *u
	next.Passwords = slices.Clone(u.Passwords)
	next.selectors = make([]selector, len(u.selectors))
	for i := range u.selectors {
		next.selectors[i] = u.selectors[i].clone()
	}
	for _, rule := range rules {
		if err := next.set(rule); err != nil {
			return nil, ruleError("Error in ACL SETUSER modifier '" + rule + "': " + err.Error())
		}
	}
	next.compile()
	return &next, nil
}

// joinSelectors joins the words of each selector that is spread over several: (~a* +get).
func joinSelectors(rules []string) (joined []string, err error) {
	open := -1
	for i, rule := range rules {
		switch {
		case strings.HasPrefix(rule, "(") && !strings.HasSuffix(rule, ")"):
			open = i
		case open >= 0 && strings.HasSuffix(rule, ")"):
			joined = append(joined, strings.Join(rules[open:i+1], " "))
			open = -1
		case open < 0:
			joined = append(joined, rule)
		}
	}
	if open >= 0 {
		return nil, ruleError("Unmatched parenthesis in acl selector starting at '" + rules[open] + "'.")
	}
	return joined, nil
}

// set applies one rule.
func (u *User) set(rule string) error {
	switch strings.ToLower(rule) {
	case "":
		return nil
	case "on":
		u.On = true
		return nil
	case "off":
		u.On = false
		return nil
	case "nopass":
		u.NoPass, u.Passwords = true, nil
		return nil
	case "resetpass":
		u.NoPass, u.Passwords = false, nil
		return nil
	case "sanitize-payload", "skip-sanitize-payload":
		u.sanitize = strings.ToLower(rule)
		return nil
	case "clearselectors":
		u.selectors = u.selectors[:1]
		return nil
	case "reset":
		*u = *NewUser()
		u.sanitize = "sanitize-payload"
		return nil
	}
	switch {
	case strings.IndexByte("><#!", rule[0]) >= 0:
		return u.setPassword(rule[0], rule[1:])
	case rule[0] == '(' && rule[len(rule)-1] == ')':
		return u.addSelector(rule[1 : len(rule)-1])
	}
	return u.selectors[0].set(rule)
}

// hashPassword returns the SHA-256 of a password as ACL shows it.
func hashPassword(password []byte) string {
	sum := sha256.Sum256(password)
	return hex.EncodeToString(sum[:])
}

func isHash(s string) bool {
	return len(s) == 2*sha256.Size && strings.Trim(s, "0123456789abcdef") == ""
}

func (u *User) setPassword(how byte, password string) error {
	if how == '>' || how == '<' {
		password = hashPassword([]byte(password))
	} else if !isHash(password) {
		return errBadHash
	}
	at := slices.Index(u.Passwords, password)
	switch {
	case how == '>' || how == '#':
		u.NoPass = false
		if at < 0 {
			u.Passwords = append(u.Passwords, password)
		}
	case at < 0:
		return errNoPassword
	default:
		u.Passwords = slices.Delete(u.Passwords, at, at+1)
	}
	return nil
}

func (u *User) addSelector(rules string) error {
	var s selector
	words, _ := resp.SplitWords(rules) // with unbalanced quotes none, as in Redis
	for _, rule := range words {
		if err := s.set(rule); err != nil {
			return err
		}
	}
	u.selectors = append(u.selectors, s)
	return nil
}

// Accepts reports whether the user may log in with a password.
func (u *User) Accepts(password []byte) bool {
	hash, right := []byte(hashPassword(password)), 0
	for _, p := range u.Passwords {
		right |= subtle.ConstantTimeCompare(hash, []byte(p))
	}
	return u.On && (u.NoPass || right == 1)
}

// separators are the bytes that names and patterns cannot have.
const separators = " \t\n\v\f\r\x00"
