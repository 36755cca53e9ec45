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
	writes      bool     // the commands change data, so a replicated Redis must WAIT after them
	setup       []string // commands that create the key
	commands    []string // empty for pingPongGroup
}

// commandElements is the number of elements in a hash, list, set or sorted set.
const commandElements = 100

// limiterScript implements a fixed-window rate limiter.
const limiterScript = `local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return n`

// pingPongGroup is the group whose load is not a list of commands: pairs of clients pass an element
// back and forth with RPUSH and BLPOP (see pingPongRound).
const pingPongGroup = "hand-over"

var commandLoads = []commandLoad{
	{group: "strings", name: "INCR", writes: true, commands: []string{"INCR KEY"}},
	{group: "strings", name: "SET", writes: true, commands: []string{"SET KEY value:#"}},
	{group: "strings", name: "GET", setup: []string{"SET KEY value:#"}, commands: []string{"GET KEY"}},
	{group: "hashes", name: "HSET", writes: true, commands: []string{"HSET KEY field:# value:#"}},
	{group: "hashes", name: "HGET", setup: []string{"HSET KEY field:# value:#"}, commands: []string{"HGET KEY field:#"}},
	{group: "lists", name: "RPUSH, LPOP", writes: true, setup: []string{"RPUSH KEY element:#"}, commands: []string{"RPUSH KEY element:#", "LPOP KEY"}},
	{group: "lists", name: "LINDEX", setup: []string{"RPUSH KEY element:#"}, commands: []string{"LINDEX KEY #"}},
	{group: "sets", name: "SADD, SREM", writes: true, setup: []string{"SADD KEY member:#"}, commands: []string{"SADD KEY more:#", "SREM KEY more:#"}},
	{group: "sets", name: "SISMEMBER", setup: []string{"SADD KEY member:#"}, commands: []string{"SISMEMBER KEY member:#"}},
	{group: "sorted-sets", name: "ZINCRBY", writes: true, setup: []string{"ZADD KEY # member:#"}, commands: []string{"ZINCRBY KEY 7 member:#"}},
	{group: "sorted-sets", name: "ZSCORE", setup: []string{"ZADD KEY # member:#"}, commands: []string{"ZSCORE KEY member:#"}},
	{group: "bits", name: "SETBIT", writes: true, commands: []string{"SETBIT KEY # 1", "SETBIT KEY # 0"}},
	{group: "bits", name: "GETBIT", setup: []string{"SETBIT KEY # 1"}, commands: []string{"GETBIT KEY #"}},
	{group: "scripts", name: "EVALSHA", writes: true, commands: []string{"EVALSHA " + scriptSHA(limiterScript) + " 1 KEY 60000"}},
	{group: pingPongGroup, name: "RPUSH, BLPOP", writes: true},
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
