package client

import (
	"context"
	"errors"
	"net"
	"strings"

	"github.com/gomodule/redigo/redis"

	"pingd/kv/resp"
	"pingd/kv/spec"
)

// outcome classifies the result of sending a command to one node.
type outcome uint8

const (
	replied     outcome = iota // a successful reply, which may be null
	rejected                   // an error reply that another node would give too
	authFailed                 // wrong or missing password
	notRun                     // the node declined the command: no leader, still loading, too many clients
	unreachable                // no connection was established, so the command did not run
	broken                     // the connection closed before the reply; the command may have run
	silent                     // no reply arrived in time; the command may have run
	uncertain                  // the node replied UNCERTAIN; the command may have run
)

// mayHaveRun reports whether the command may have run although the client has no result.
func (o outcome) mayHaveRun() bool { return o == broken || o == silent || o == uncertain }

// final reports whether trying another node would give the same result.
func (o outcome) final() bool { return o == replied || o == rejected || o == authFailed }

// notRunCodes are the prefixes of error replies that mean that the command did not run and that
// another node may accept it.
var notRunCodes = []string{
	"CLUSTERDOWN", "LOADING", "READONLY", "MOVED", "ASK ", "TRYAGAIN", "MASTERDOWN", "NOREPLICAS", "BUSY ",
	"ERR max number of clients", "NOTREADY",
}

// authCodes are the prefixes of error replies about authentication and permissions.
var authCodes = []string{
	"NOAUTH", "WRONGPASS", "NOPERM", "ERR invalid password",
	"ERR AUTH <password> called without any password",
	"ERR Client sent AUTH, but no password is set",
}

// classify returns the outcome of an attempt that ended with err.
func classify(err error) outcome {
	if err == nil {
		return replied
	}
	if reply, ok := errors.AsType[redis.Error](err); ok {
		return classifyReply(reply.Error())
	}
	if reply, ok := errors.AsType[resp.ReplyError](err); ok {
		return classifyReply(reply.Error())
	}
	if _, ok := errors.AsType[*connectError](err); ok {
		// Whether the connection was refused or timed out, nothing was sent.
		return unreachable
	}
	var timeout net.Error
	if errors.Is(err, context.DeadlineExceeded) || (errors.As(err, &timeout) && timeout.Timeout()) {
		return silent
	}
	return broken
}

func classifyReply(text string) outcome {
	switch {
	case strings.HasPrefix(text, "UNCERTAIN"):
		return uncertain
	case hasAnyPrefix(text, notRunCodes):
		return notRun
	case hasAnyPrefix(text, authCodes):
		return authFailed
	default:
		return rejected
	}
}

func hasAnyPrefix(s string, prefixes []string) bool {
	for _, p := range prefixes {
		if strings.HasPrefix(s, p) {
			return true
		}
	}
	return false
}

// isReadOnly reports whether a command changes nothing and is therefore safe to retry. Unknown
// commands count as writes.
func isReadOnly(args []any) bool {
	words := make([][]byte, 0, 2) // a container command and its subcommand
	for _, a := range args[:min(len(args), cap(words))] {
		word, _ := a.(string)
		words = append(words, []byte(word))
	}
	cmd := spec.Find(words)
	return cmd != nil && cmd.Is(spec.ReadOnly|spec.Repeatable)
}
