//go:build e2e

package main

import (
	"context"
	"crypto/sha1" //nolint:gosec // Redis names scripts by it
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
)

// commandLoad is what the clients of a round do, each with a key of its own. In its commands KEY
// stands for that key, and # for the numbers below commandElements in turn.
type commandLoad struct {
	group, name string
	writes      bool
	fill        []string // makes the key
	commands    []string // none: clients hand elements over in pairs
}

// commandElements is the number of elements in a key of several.
const commandElements = 100

// limiter is the script of a rate limiter that counts in fixed windows.
const limiter = `local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return n`

// handOver is the group of the load without commands.
const handOver = "hand-over"

var commandLoads = []commandLoad{
	{"strings", "INCR", true, nil, []string{"INCR KEY"}},
	{"strings", "SET", true, nil, []string{"SET KEY value:#"}},
	{"strings", "GET", false, []string{"SET KEY value:#"}, []string{"GET KEY"}},
	{"hashes", "HSET", true, nil, []string{"HSET KEY field:# value:#"}},
	{"hashes", "HGET", false, []string{"HSET KEY field:# value:#"}, []string{"HGET KEY field:#"}},
	{"lists", "RPUSH, LPOP", true, []string{"RPUSH KEY element:#"}, []string{"RPUSH KEY element:#", "LPOP KEY"}},
	{"lists", "LINDEX", false, []string{"RPUSH KEY element:#"}, []string{"LINDEX KEY #"}},
	{"sets", "SADD, SREM", true, []string{"SADD KEY member:#"}, []string{"SADD KEY more:#", "SREM KEY more:#"}},
	{"sets", "SISMEMBER", false, []string{"SADD KEY member:#"}, []string{"SISMEMBER KEY member:#"}},
	{"sorted-sets", "ZINCRBY", true, []string{"ZADD KEY # member:#"}, []string{"ZINCRBY KEY 7 member:#"}},
	{"sorted-sets", "ZSCORE", false, []string{"ZADD KEY # member:#"}, []string{"ZSCORE KEY member:#"}},
	{"bits", "SETBIT", true, nil, []string{"SETBIT KEY # 1", "SETBIT KEY # 0"}},
	{"bits", "GETBIT", false, []string{"SETBIT KEY # 1"}, []string{"GETBIT KEY #"}},
	{"scripts", "EVALSHA", true, nil, []string{"EVALSHA " + scriptName(limiter) + " 1 KEY 60000"}},
	{handOver, "RPUSH, BLPOP", true, nil, nil},
}

// scriptName returns the name by which EVALSHA finds a script.
func scriptName(script string) string {
	sum := sha1.Sum([]byte(script)) //nolint:gosec // see above
	return hex.EncodeToString(sum[:])
}

// commandGroups returns all groups in order.
func commandGroups() (groups []string) {
	for _, l := range commandLoads {
		groups = append(groups, l.group)
	}
	return slices.Compact(groups)
}

// shape returns the shape in which the load runs under sh: elements are handed over by pairs of
// clients, one at a time. It is false if there is none.
func (l commandLoad) shape(sh storeShape) (storeShape, bool) {
	if l.group == handOver {
		return storeShape{clients: max(sh.clients/2, 1) * 2, pipeline: 1}, sh.pipeline == 1
	}
	return sh, true
}

// key returns the key of a client.
func (l commandLoad) key(client int) string { return fmt.Sprintf("bench:%s:%d", l.group, client) }

// expand returns the commands of templates for a client.
func (l commandLoad) expand(templates []string, client int) (commands [][]string) {
	for i := range commandElements {
		for _, t := range templates {
			t = strings.ReplaceAll(strings.ReplaceAll(t, "#", strconv.Itoa(i)), "KEY", l.key(client))
			commands = append(commands, strings.Fields(t))
		}
	}
	return commands
}

// prepare makes the keys of the clients. A pingd that has just started refuses some types
// until it knows the versions of all members: prepare waits for that.
func (l commandLoad) prepare(ctx context.Context, addr string, clients int) error {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	return testkit.Poll(ctx, func(ctx context.Context) error {
		conn, err := respclient.Dial(ctx, addr)
		if err != nil {
			return fmt.Errorf("connect: %w", err)
		}
		defer conn.Close()
		if _, err := conn.Call("SCRIPT", "LOAD", limiter); err != nil && l.group == "scripts" {
			return fmt.Errorf("SCRIPT LOAD: %w", err)
		}
		var commands [][]string
		for client := range clients {
			commands = append(append(commands, []string{"DEL", l.key(client)}), l.expand(l.fill, client)...)
		}
		var batch []byte // at once: the replies are short
		for _, c := range commands {
			batch = respclient.AppendCommand(batch, c...)
		}
		if err := conn.Send(batch); err != nil {
			return fmt.Errorf("send: %w", err)
		}
		for _, c := range commands {
			if reply, err := conn.Read(); err != nil {
				return fmt.Errorf("%s: %w", c[0], err)
			} else if reply.Kind == '-' {
				return fmt.Errorf("%s: %w", c[0], respclient.Error(reply.Text))
			}
		}
		return nil
	})
}
