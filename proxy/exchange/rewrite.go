package exchange

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"pingd/proxy/http1"
)

// Rewrite replaces paths that match a regular expression. Create it with ParseRewrite.
type Rewrite struct {
	match      *regexp.Regexp
	to         []replacementPart
	hasQuery   bool // the replacement contains a query
	dropsQuery bool // the query of the request is not appended
}

// replacementPart is a part of the new path: either literal text or a reference to a capture group.
type replacementPart struct {
	text  string
	group int // -1 for literal text
}

// groupReference matches a reference to a capture group: $1, or ${1} if a digit follows.
var groupReference = regexp.MustCompile(`\$(?:(\d)|\{(\d+)\})`)

// ParseRewrite parses "REGEXP:/NEW". In the new path, $1 stands for the first capture group. The
// query of the request is appended, unless the new path ends in a question mark.
func ParseRewrite(text string) (r Rewrite, err error) {
	at := strings.LastIndex(text, ":/")
	if at < 1 {
		return r, fmt.Errorf("%q is not a regular expression and a path, such as ^/old/(.*)$:/new/$1", text)
	}
	expr, to := text[:at], text[at+1:]
	if r.match, err = regexp.Compile(expr); err != nil {
		return r, fmt.Errorf("%w; lookaheads and backreferences are not supported", err)
	}
	to, r.dropsQuery = strings.CutSuffix(to, "?")
	if !http1.IsURI(to) {
		return r, fmt.Errorf("%q is not a path, such as /new/$1", to)
	}
	r.hasQuery = strings.Contains(to, "?")
	end := 0 // where the previous reference ends in to
	for _, m := range groupReference.FindAllStringSubmatchIndex(to, -1) {
		n, err := strconv.Atoi(strings.Trim(to[m[0]:m[1]], "${}"))
		if err != nil || n > r.match.NumSubexp() {
			return r, fmt.Errorf("%s: the expression %s has no such group", to[m[0]:m[1]], expr)
		}
		r.to = append(r.to, replacementPart{text: to[end:m[0]], group: -1}, replacementPart{group: n})
		end = m[1]
	}
	r.to = append(r.to, replacementPart{text: to[end:], group: -1})
	return r, nil
}

// rewrite returns the new path and query for target; ok is false if the expression does not match.
func (r *Rewrite) rewrite(target []byte) (result []byte, ok bool) {
	path, query, requestHasQuery := bytes.Cut(target, []byte("?"))
	m := r.match.FindSubmatchIndex(path)
	if m == nil {
		return nil, false
	}
	for _, p := range r.to {
		result = append(result, p.text...)
		// Group g matched path[m[2*g]:m[2*g+1]]. The indexes are -1 if it took no part in the match.
		if p.group >= 0 && m[2*p.group] >= 0 {
			result = append(result, path[m[2*p.group]:m[2*p.group+1]]...)
		}
	}
	if requestHasQuery && !r.dropsQuery {
		separator := byte('?')
		if r.hasQuery {
			separator = '&'
		}
		result = append(append(result, separator), query...)
	}
	return result, true
}

// Regexp returns the regular expression.
func (r *Rewrite) Regexp() *regexp.Regexp { return r.match }

// Target applies the first matching Rewrite to the received path and query. If none matches, or if
// r is nil, it returns them unchanged.
func (r *Rules) Target(received []byte) []byte {
	if r == nil || len(received) == 0 || received[0] != '/' {
		return received
	}
	for i := range r.Rewrite {
		if rewritten, ok := r.Rewrite[i].rewrite(received); ok {
			return rewritten
		}
	}
	return received
}
