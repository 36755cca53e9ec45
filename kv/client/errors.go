package client

import (
	"errors"
	"fmt"
	"net"
	"strings"
)

// Test for these errors with errors.Is. A command's own error reply is a *ReplyError.
var (
	// ErrAuth means that the store accepts none of Config.Secrets, or that the password lacks a
	// permission.
	ErrAuth = errors.New("the store refused the password")
	// ErrUnavailable means that no node ran the command.
	ErrUnavailable = errors.New("no store node accepted the command")
	// ErrUncertain means that the command was sent and may or may not have run.
	ErrUncertain = errors.New("outcome unknown")
)

// CallError is the error of a command that got no reply from any node.
type CallError struct {
	Command string        // the name of the command
	kind    error         // ErrUnavailable or ErrUncertain
	nodes   []nodeFailure // the last failure of each node that was tried
	cause   error         // why no further node was tried, such as context.DeadlineExceeded; may be nil
}

// nodeFailure is the error of a command at one node.
type nodeFailure struct {
	addr string
	err  error
}

// addFailure records the failure of a node. A timeout does not replace an earlier error from the
// same node, because the earlier error is more informative.
func (e *CallError) addFailure(addr string, err error) {
	for i := range e.nodes {
		if e.nodes[i].addr == addr {
			if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() {
				e.nodes[i].err = err
			}
			return
		}
	}
	e.nodes = append(e.nodes, nodeFailure{addr: addr, err: err})
}

// Error implements error.
func (e *CallError) Error() string {
	s := e.Command + ": " + e.kind.Error()
	for i, f := range e.nodes {
		sep := ": "
		if i > 0 {
			sep = "; "
		}
		s += sep + f.addr + ": " + f.err.Error()
	}
	if len(e.nodes) == 0 && e.cause != nil {
		s += ": " + e.cause.Error()
	}
	return s
}

// Unwrap lets errors.Is find ErrUnavailable or ErrUncertain, the context's error, and the error of
// each node.
func (e *CallError) Unwrap() []error {
	list := []error{e.kind}
	if e.cause != nil {
		list = append(list, e.cause)
	}
	for _, f := range e.nodes {
		list = append(list, f.err)
	}
	return list
}

// Definite reports whether the command certainly did not run.
func (e *CallError) Definite() bool { return e.kind == ErrUnavailable }

// authError wraps ErrAuth with the node's reply and a hint for the operator.
func authError(node string, secretGiven bool, err error) error {
	hint := "--secret-file=FILE with the store's password in it (or PINGD_SECRET)"
	if secretGiven {
		hint = "--secret-file must name a file with the same password as the store's own --secret-file"
	}
	if strings.HasPrefix(err.Error(), "NOPERM") {
		hint = "this password lacks the permission (it may be the application password): pass an administrator's password with --admin-secret-file or --secret-file"
	}
	return fmt.Errorf("%w: %s: %w\nhint: %s", ErrAuth, node, err, hint)
}

// ReplyError is an error reply of the command itself, such as WRONGTYPE.
type ReplyError struct {
	Command string // the name of the command
	err     error  // the error from redigo
}

// Error implements error.
func (e *ReplyError) Error() string { return e.Command + ": " + e.err.Error() }

// Unwrap returns the library's error.
func (e *ReplyError) Unwrap() error { return e.err }

// Definite always returns true, because a command that replies with an error has changed nothing.
func (e *ReplyError) Definite() bool { return true }
