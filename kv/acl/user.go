package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"slices"
	"strings"

	"pingd/kv/resp"
)

// User holds the rules of ACL SETUSER: how a client may log in as the user, and what it may do
// then. The permissions are in selectors. The first selector, the root selector, holds the rules
// outside parentheses, and each pair of parentheses adds another. A User is immutable; With returns
// a changed copy.
type User struct {
	On        bool
	NoPass    bool     // any password is accepted
	Passwords []string // SHA-256 hashes in hexadecimal

	// sanitize is the later of the rules sanitize-payload and skip-sanitize-payload, or "". They
	// have no effect, and are kept only to be shown.
	sanitize  string
	selectors []selector

	// legacy makes the checks behave as in 0.2. It is set for the scripts in log entries whose log
	// format version is below Level.
	legacy bool
}

// NewUser returns a user without any rules, which can neither log in nor run a command.
func NewUser() *User { return &User{selectors: make([]selector, 1)} }

// ruleError is an invalid rule. The texts are the same as in Redis.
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

// With returns a copy of the user with the rules of ACL SETUSER applied. Errors have Redis's texts,
// without the error code.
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
		if err := next.applyRule(rule); err != nil {
			return nil, ruleError("Error in ACL SETUSER modifier '" + rule + "': " + err.Error())
		}
	}
	next.compile()
	return &next, nil
}

// joinSelectors turns each selector that spans several arguments, such as "(~a*" and "+get)", into
// a single rule.
func joinSelectors(rules []string) (joined []string, err error) {
	open := -1 // index of the rule that opened the current selector; -1 outside a selector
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

// applyRule applies one rule. Rules for keys, channels and commands go to the root selector.
func (u *User) applyRule(rule string) error {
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
	case strings.IndexByte("><#!", rule[0]) >= 0: // the operators of password rules
		return u.setPassword(rule[0], rule[1:])
	case rule[0] == '(' && rule[len(rule)-1] == ')':
		return u.addSelector(rule[1 : len(rule)-1])
	}
	return u.selectors[0].applyRule(rule)
}

// HashPassword returns the SHA-256 hash of a password in hexadecimal.
func HashPassword(password []byte) string {
	sum := sha256.Sum256(password)
	return hex.EncodeToString(sum[:])
}

func isPasswordHash(s string) bool {
	return len(s) == 2*sha256.Size && strings.Trim(s, "0123456789abcdef") == ""
}

// setPassword applies a password rule. The operators > and < add and remove a password; # and ! add
// and remove the hash of a password.
func (u *User) setPassword(op byte, password string) error {
	if op == '>' || op == '<' {
		password = HashPassword([]byte(password))
	} else if !isPasswordHash(password) {
		return errBadHash
	}
	at := slices.Index(u.Passwords, password)
	switch {
	case op == '>' || op == '#':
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

// addSelector adds a selector. rules is the text between its parentheses.
func (u *User) addSelector(rules string) error {
	var s selector
	words, _ := resp.SplitWords(rules) // unbalanced quotes give an empty selector, as in Redis
	for _, rule := range words {
		if err := s.applyRule(rule); err != nil {
			return err
		}
	}
	u.selectors = append(u.selectors, s)
	return nil
}

// Accepts reports whether the user may log in with the password.
func (u *User) Accepts(password []byte) bool {
	hash, matched := []byte(HashPassword(password)), 0
	for _, p := range u.Passwords {
		matched |= subtle.ConstantTimeCompare(hash, []byte(p))
	}
	return u.On && (u.NoPass || matched == 1)
}

// separators are the bytes that user names and patterns must not contain.
const separators = " \t\n\v\f\r\x00"
