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

// commandLoad describes the commands that the clients send in a round. Each client has its own key.
// The commands are templates: KEY stands for the client's key, and # takes each value from 0 to
// commandElements-1.
type commandLoad struct {
	group, name string
	writes      bool
	setup       []string // commands that create the key
	commands    []string // empty for pingPongGroup
}

// commandElements is the number of elements in a hash, list, set or sorted set.
const commandElements = 100

// limiterScript implements a fixed-window rate limiter.
const limiterScript = `local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return n`

// pingPongGroup is the group whose load is a pingPongRound instead of a list of commands.
const pingPongGroup = "hand-over"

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
	{"scripts", "EVALSHA", true, nil, []string{"EVALSHA " + scriptSHA(limiterScript) + " 1 KEY 60000"}},
	{pingPongGroup, "RPUSH, BLPOP", true, nil, nil},
}

// scriptSHA returns the digest by which EVALSHA finds a script.
func scriptSHA(script string) string {
	sum := sha1.Sum([]byte(script)) //nolint:gosec // EVALSHA requires SHA-1
	return hex.EncodeToString(sum[:])
}

// commandGroups returns all groups in order.
func commandGroups() (groups []string) {
	for _, l := range commandLoads {
		groups = append(groups, l.group)
	}
	return slices.Compact(groups)
}

// adaptShape returns the shape to use for this load, and reports whether the load can run with sh
// at all. The ping-pong load needs an even number of clients and cannot be pipelined.
func (l commandLoad) adaptShape(sh storeShape) (storeShape, bool) {
	if l.group == pingPongGroup {
		return storeShape{clients: max(sh.clients/2, 1) * 2, pipeline: 1}, sh.pipeline == 1
	}
	return sh, true
}

// key returns the key of a client.
func (l commandLoad) key(client int) string { return fmt.Sprintf("bench:%s:%d", l.group, client) }

// expand expands command templates for a client.
func (l commandLoad) expand(templates []string, client int) (commands [][]string) {
	for i := range commandElements {
		for _, t := range templates {
			t = strings.ReplaceAll(strings.ReplaceAll(t, "#", strconv.Itoa(i)), "KEY", l.key(client))
			commands = append(commands, strings.Fields(t))
		}
	}
	return commands
}

// prepare creates the clients' keys. It retries, because a pingd that has just started rejects some
// data types until it knows the versions of all members.
func (l commandLoad) prepare(ctx context.Context, addr string, clients int) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return testkit.Poll(ctx, func(ctx context.Context) error {
		conn, err := respclient.Dial(ctx, addr)
		if err != nil {
			return fmt.Errorf("connect: %w", err)
		}
		defer conn.Close()
		if _, err := conn.Call("SCRIPT", "LOAD", limiterScript); err != nil && l.group == "scripts" {
			return fmt.Errorf("SCRIPT LOAD: %w", err)
		}
		var commands [][]string
		for client := range clients {
			commands = append(append(commands, []string{"DEL", l.key(client)}), l.expand(l.setup, client)...)
		}
		var batch []byte // sent in one write, which cannot deadlock because the replies are short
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
