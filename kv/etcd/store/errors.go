package store

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"pingd/kv/engine/mvcc"
	"pingd/kv/replica"
)

// These errors, the values of mvcc.Error and the errors of the caller's context are all that the
// methods return, possibly wrapped with a cause that is worth showing. Test them with errors.Is.
var (
	ErrNoLeader    = errors.New("no leader")         // nothing was applied
	ErrUncertain   = errors.New("request timed out") // a write may have been applied
	ErrOverloaded  = errors.New("too many requests") // nothing was applied
	ErrStopped     = errors.New("server stopped")    // nothing was applied
	ErrNotUpgraded = errors.New("etcd's API needs pingd 0.3 or later on every store node")
	ErrDiverged    = errors.New("this node's data differs from the majority's")

	// ErrUnknownMember is an error of MoveLeader only.
	ErrUnknownMember = errors.New("no voting member has that ID")
)

// translateError converts an error of the replica. ctx is the caller's context.
func translateError(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, replica.ErrUncertain) && ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrUncertain, ctx.Err())
	case errors.Is(err, replica.ErrUncertain):
		return ErrUncertain
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, replica.ErrNoLeader), errors.Is(err, replica.ErrCanceled):
		return ErrNoLeader
	case errors.Is(err, replica.ErrOverload):
		return ErrOverloaded
	case errors.Is(err, replica.ErrClosed):
		return ErrStopped
	case errors.Is(err, replica.ErrDiverged):
		return ErrDiverged
	case errors.Is(err, replica.ErrTooLarge):
		return mvcc.ErrRequestTooLarge
	}
	// The leader's refusals reach a follower as text.
	return translateRefusal(err.Error())
}

// translateRefusal converts the text of a Redis error, which takes the place of a response.
func translateRefusal(text string) error {
	code, cause, _ := strings.Cut(text, " ")
	switch {
	case code == "OOM", code == "MISCONF":
		return fmt.Errorf("%w: %s", mvcc.ErrNoSpace, cause)
	case strings.HasPrefix(text, replica.ErrLevel.Error()):
		return fmt.Errorf("%w%s", ErrNotUpgraded, strings.TrimPrefix(text, replica.ErrLevel.Error()))
	case strings.HasPrefix(cause, "command applied, but"): // the reply was too large
		return fmt.Errorf("%w: %s", ErrUncertain, cause)
	case code == "CLUSTERDOWN":
		return fmt.Errorf("%w: %s", ErrNoLeader, cause)
	}
	return fmt.Errorf("%w: %s", mvcc.ErrInvalid, text)
}
