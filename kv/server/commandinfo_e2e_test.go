//go:build e2e

package server

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pingd/kv/spec"
)

// parseReply parses a RESP2 reply into strings and nested lists.
func parseReply(b string) (v any, rest string) {
	line, rest, _ := strings.Cut(b, "\r\n")
	n, _ := strconv.Atoi(line[1:])
	switch line[0] {
	case '$':
		if n < 0 {
			return "(null)", rest
		}
		return rest[:n], rest[n+2:]
	case '*':
		list := make([]any, 0, max(n, 0))
		for range n {
			v, rest = parseReply(rest)
			list = append(list, v)
		}
		return list, rest
	}
	return line, rest
}

// canonicalText formats a parsed reply with all lists sorted, and without the notes in maps.
func canonicalText(v any) string {
	list, ok := v.([]any)
	if !ok {
		return v.(string)
	}
	var parts []string
	for i := 0; i < len(list); i++ {
		if list[i] == "notes" {
			i++
			continue
		}
		parts = append(parts, canonicalText(list[i]))
	}
	slices.Sort(parts)
	return "[" + strings.Join(parts, " ") + "]"
}

// serverPair sends the same commands to this server and to a real Redis.
type serverPair struct{ ours, theirs *replyClient }

func newServerPair(t *testing.T) serverPair {
	return serverPair{theirs: newReplyClient(t, startRedis(t)), ours: newReplyClient(t, startServer(t, nil).addr)}
}

func (servers serverPair) ask(t *testing.T, command string) (ours, theirs string) {
	t.Helper()
	ours, err := servers.ours.ask(command)
	if err != nil {
		t.Fatal(err)
	}
	if theirs, err = servers.theirs.ask(command); err != nil {
		t.Fatal(err)
	}
	return ours, theirs
}

// commandsInRedis returns the commands and subcommands that Redis 7.0 has too.
func commandsInRedis() []*spec.Command {
	return slices.DeleteFunc(slices.Clone(spec.All()), func(c *spec.Command) bool {
		isNewer := c.Since > "7.0" && !strings.HasPrefix(c.Since, "7.0")
		return c.Since == "" || isNewer
	})
}

// gainedArgument reports whether the command accepts an additional argument since Redis 7.2.
func gainedArgument(c *spec.Command) bool { return c.Name == "zrank" || c.Name == "zrevrank" }

// COMMAND INFO has the same reply for every command and subcommand as in Redis, because
// clients use it to find keys.
func TestCommandInfoMatchesRedis(t *testing.T) {
	servers := newServerPair(t)
	compared := 0
	for _, c := range commandsInRedis() {
		if c.Is(spec.Hidden) {
			continue
		}
		ours, theirs := servers.ask(t, "COMMAND INFO "+c.Name)
		var facts [2][]any // the parts of pingd's reply and of Redis's reply
		for i, text := range []string{ours, theirs} {
			v, _ := parseReply(text)
			list, ok := v.([]any)[0].([]any)
			if !ok {
				t.Fatalf("%s: %v", c.Name, v)
			}
			facts[i] = list[:9] // subcommands are compared separately
		}
		for i, part := range []string{"name", "arity", "flags", "first key", "last key", "step", "categories", "tips", "key specifications"} {
			if part == "arity" && gainedArgument(c) {
				continue
			}
			if g, w := canonicalText(facts[0][i]), canonicalText(facts[1][i]); g != w {
				t.Errorf("%s of %s: %s, Redis says %s", part, c.Name, g, w)
			}
		}
		compared++
	}
	if compared < 150 {
		t.Errorf("only %d commands compared", compared)
	}
}

// COMMAND DOCS has the same summaries as in Redis.
func TestCommandDocsMatchRedis(t *testing.T) {
	r := newReplyClient(t, startRedis(t))
	text, err := r.ask("COMMAND DOCS")
	if err != nil {
		t.Fatal(err)
	}
	docs := map[string]map[string]string{} // by command, then by field such as summary
	var read func(v any)
	read = func(v any) {
		list := v.([]any)
		for i := 0; i < len(list); i += 2 {
			name, fields := list[i].(string), list[i+1].([]any)
			docs[name] = map[string]string{}
			for j := 0; j < len(fields); j += 2 {
				if text, ok := fields[j+1].(string); ok {
					docs[name][fields[j].(string)] = strings.TrimSpace(text)
				} else if fields[j] == "subcommands" {
					read(fields[j+1])
				}
			}
		}
	}
	v, _ := parseReply(text)
	read(v)
	for _, c := range commandsInRedis() {
		theirs := docs[c.Name]
		groupDiffers := string(c.Group) != theirs["group"] && !strings.Contains(c.Name, "|")
		if c.Summary != theirs["summary"] || c.Since != theirs["since"] || groupDiffers {
			t.Errorf("%s: group %s, since %s: %s\nRedis says %v", c.Name, c.Group, c.Since, c.Summary, theirs)
		}
	}
}

// COMMAND GETKEYS and GETKEYSANDFLAGS return the same keys and flags as in Redis, for calls whose
// arguments are random keys, counts and keywords.
func TestCommandKeysMatchRedis(t *testing.T) {
	servers := newServerPair(t)
	rng := rand.New(rand.NewPCG(1, 2))
	pool := strings.Fields("a b c d 1 1 2 GET STORE STOREDIST STREAMS COUNT LIMIT BY")
	for _, c := range commandsInRedis() {
		if len(c.Keys) == 0 {
			continue
		}
		var commands []string
		for range 20 {
			words := strings.Split(c.Name, "|")
			length := max(c.Arity, -c.Arity)
			if c.Arity < 0 && !gainedArgument(c) {
				length += rng.IntN(5)
			}
			for len(words) < length {
				words = append(words, pool[rng.IntN(len(pool))])
			}
			if c.Name == "pfmerge" && len(words) == 2 { // Redis runs it, but finds no keys
				continue
			}
			if c.Name == "xreadgroup" && slices.Contains(words[:4], "STREAMS") { // always an error without GROUP: Redis guesses the keys
				continue
			}
			for _, command := range []string{"COMMAND GETKEYS ", "COMMAND GETKEYSANDFLAGS "} {
				commands = append(commands, command+strings.Join(words, " "))
			}
		}
		// Compare all calls in one pipeline first, and one by one only to find a difference.
		if ours, theirs := servers.ask(t, strings.Join(commands, "\r\n")); ours == theirs {
			continue
		}
		for _, command := range commands {
			if ours, theirs := servers.ask(t, command); ours != theirs {
				t.Errorf("%s\n got %q\nwant %q", command, ours, theirs)
			}
		}
	}
}

// Every subcommand of Redis is supported or rejected with a reason; none is unknown.
func TestSubcommandsAreComplete(t *testing.T) {
	theirs := newReplyClient(t, startRedis(t))
	for _, c := range spec.Shown() {
		if len(c.Subs) == 0 {
			continue
		}
		text, err := theirs.ask("COMMAND LIST FILTERBY PATTERN " + c.Name + "|*")
		if err != nil {
			t.Fatal(err)
		}
		v, _ := parseReply(text)
		for _, name := range v.([]any) {
			if spec.Named(name.(string)) == nil {
				t.Errorf("%s is not known", name)
			}
		}
	}
}
