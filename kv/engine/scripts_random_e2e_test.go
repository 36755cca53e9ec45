//go:build e2e

package engine

import (
	"fmt"
	"math/rand"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// scriptGenerator makes random Lua scripts. They use the variables a, b, c and t and the functions
// f and S, which the prologue in TestRandomScriptsLikeRedis defines. S converts a value to a string
// without an address. A depth argument limits the nesting.
type scriptGenerator struct{ generator }

func (p scriptGenerator) expr(depth int) string {
	if depth == 0 {
		return p.pick("nil", "true", "false", "0", "1", "2", "3", "-1", "0.5", "'a'", "'10'", "' 7 '", "'b c'", "{}", "{1, 2, 3}", "{x = 1, 5}", "a", "a", "b", "b", "c", "t", "t", "t.x", "t[1]", "...")
	}
	e := func() string { return p.expr(p.Intn(depth)) }
	switch p.Intn(14) {
	case 0:
		return "-(" + e() + ")"
	case 1:
		return "not " + e()
	case 2:
		return "#(" + e() + ")"
	case 3:
		return "(" + e() + ")[" + e() + "]"
	case 4:
		return fmt.Sprintf("f(%s, %s)", e(), e())
	case 5:
		return fmt.Sprintf("(function(...) local x, y = ... return y, x, ... end)(%s, %s)", e(), e())
	case 6:
		return fmt.Sprintf("{%s, %s, x = %s}", e(), e(), e())
	case 7:
		return fmt.Sprintf(p.pick("type(%s)", "tonumber(%s)", "unpack({%s})", "select('#', %s)", "select(2, 1, %s)", "math.floor(%s)", "string.sub(%s, 1, 2)", "next({%s})", "S(%s)", "table.concat({%s}, '-')"), e())
	}
	return "(" + e() + " " + p.pick("+", "-", "*", "/", "%", "..", "==", "~=", "<", "<=", ">", ">=", "and", "or", "and", "or") + " " + e() + ")"
}

func (p scriptGenerator) block(depth int) string {
	var b strings.Builder
	for range 1 + p.Intn(4) {
		b.WriteString(p.statement(depth) + " ")
	}
	return b.String()
}

func (p scriptGenerator) statement(depth int) string {
	v := p.pick("a", "b", "c")
	if depth == 0 {
		switch p.Intn(6) {
		case 0:
			return "local " + v + " = " + p.expr(2)
		case 1:
			return fmt.Sprintf("t[%s] = %s or 0", p.pick("1", "'k'", "t", "a == b", "nil", "0/0", "S(a)"), p.expr(2)) // no holes, because the length of a list with holes is undefined
		case 2:
			return fmt.Sprintf("%s, t.x = %s, %s", v, p.expr(2), p.expr(1))
		case 3:
			return p.pick("table.insert(t, (", "table.remove(t, (", "t[#t + 1] = ((") + p.expr(1) + "))"
		}
		return v + " = " + p.expr(2)
	}
	switch p.Intn(8) {
	case 0:
		return fmt.Sprintf("if %s then %s elseif %s then %s else %s end", p.expr(2), p.block(depth-1), p.expr(1), p.block(depth-1), p.block(depth-1))
	case 1:
		return fmt.Sprintf("for i = %s, 4 do local %s = i %s end", p.pick("1", "2.5", "9", "'3'", "{}"), v, p.block(depth-1))
	case 2:
		return fmt.Sprintf("for k, v in %s(t) do %s = k %s break end", p.pick("pairs", "ipairs"), v, p.block(depth-1))
	case 3:
		return fmt.Sprintf("do local n = 0 repeat local %s = n n = n + 1 %s until n > 3 or %s end", v, p.block(depth-1), v)
	case 4:
		return fmt.Sprintf("do local n = 0 while n < 3 do n = n + 1 %s if %s then break end end end", p.block(depth-1), p.expr(1))
	case 5:
		return fmt.Sprintf("local function g(%s, ...) %s return %s end %s = g(%s)", v, p.block(depth-1), p.expr(1), v, p.expr(1))
	case 6:
		return fmt.Sprintf("do local ok, e = pcall(function(...) %s return %s end, %s) %s = S(e) end", p.block(depth-1), p.expr(1), p.expr(1), v)
	}
	return p.statement(0)
}

// replyNormalizations remove the parts of a reply that may differ: names in errors, and the signs
// of zero and NaN.
var replyNormalizations = []struct {
	from *regexp.Regexp
	to   string
}{
	{regexp.MustCompile(`(local|global|field|method|upvalue) '[^']*' \(a (\w+) value\)`), "a $2 value"},
	{regexp.MustCompile(`-(nan|inf|0\b)`), "$1"},
	{regexp.MustCompile(`\$\d+`), "$$"},
}

func normalizeScriptReply(reply string) string {
	for _, s := range replyNormalizations {
		reply = s.from.ReplaceAllString(reply, s.to)
	}
	return reply
}

// TestRandomScriptsLikeRedis runs random scripts here and in a real Redis, and compares the
// replies. Each script runs five random blocks under pcall, so that an error ends only its own
// block. The script returns the list r, which holds the error message of each block (or "nil"),
// followed by the final values of the variables. The test stops after 15 differences.
func TestRandomScriptsLikeRedis(t *testing.T) {
	skipIfShort(t)
	server, e := startRedis(t), New(Options{})
	p := scriptGenerator{generator{rand.New(rand.NewSource(1))}}
	failed := 0
	for i := range testkit.Cases(2000, 10_000) {
		prologue := `local function S(v) local k = type(v) if k == 'table' or k == 'function' then return k end return tostring(v) end
local function f(x, y) return y, x end local a, b, c, t, r = 1, 'two', {3}, {4, 5, 6, x = 7}, {}
`
		source := ""
		for range 5 {
			source += "r[#r + 1] = S(select(2, pcall(function(...) " + p.block(p.Intn(3)) + " end, ...)))\n"
		}
		source += "r[#r + 1] = S(a) .. ' ' .. S(b) .. ' ' .. S(c) .. ' ' .. #t for k, v in ipairs(t) do r[#r + 1] = S(v) end return r"
		call := []string{"EVAL", prologue + source, "0", "arg", "2"}
		if i%3 == 0 { // run every third script as a function
			library := "#!lua name=l\n" + prologue + "redis.register_function('f', function(...) " + source + " end)"
			applyAtMillis(e, 1000, "FUNCTION", "LOAD", "REPLACE", library)
			server.do(t, "FUNCTION", "LOAD", "REPLACE", library)
			call[0], call[1] = "FCALL", "f"
		}
		got, want := applyAtMillis(e, 1000, call...), server.do(t, call...)
		if normalizeScriptReply(got) != normalizeScriptReply(want) {
			t.Errorf("%s of %s\n got %.300q\nwant %.300q", call[0], prologue+source, got, want)
			failed++
			if failed == 15 {
				return
			}
		}
	}
}

// almostValidScript returns a random script in which a few tokens are inserted or replaced.
func (p scriptGenerator) almostValidScript() string {
	words := strings.Split(p.block(p.Intn(3)), " ")
	for range p.Intn(5) {
		word := p.pick("end", "if", "then", "else", "elseif", "do", "while", "for", "in", "function", "local", "return", "break", "repeat", "until",
			"not", "and", "nil", "goto", "arg", "...", "..", ".", ",", ";", ";;", "(", ")", "[", "]", "{", "}", "=", "==", "~", "<", ">=", "^", "#", ":", "::",
			"0x10", "0x1p4", "1..2", "3.", ".5", "1e", "08", `"a\300b"`, `'\x41'`, `"\400"`, `"a`, "'a\\\nb'", "'a\nb'", "[[x\r\ny]]", "[==[a]]]==]", "[=x",
			"--", "--[[", "--[==[ x ]==]", "\n", "x", "(f)()", "(f())", `f"x"`, "f{1}", "\nf\n(1)", "x:y()", "a.b.c=1", "@", "!", "\\", "`", "é", "\x01", "\x1b", "&")
		if i := p.Intn(len(words)); p.Intn(2) == 0 {
			words[i] = word
		} else {
			words = slices.Insert(words, i, word)
		}
	}
	return strings.Join(words, " ")
}

// Invalid scripts are refused with Redis's error texts.
func TestSyntaxErrorsLikeRedis(t *testing.T) {
	server, e := startRedis(t), New(Options{})
	p := scriptGenerator{generator{rand.New(rand.NewSource(1))}}
	for range 1500 {
		source := p.almostValidScript()
		if got, want := applyAtMillis(e, 1000, "SCRIPT", "LOAD", source), server.do(t, "SCRIPT", "LOAD", source); got != want {
			t.Fatalf("%q\n got %.300q\nwant %.300q", source, got, want)
		}
	}
}
