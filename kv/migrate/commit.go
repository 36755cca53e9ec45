package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
)

// sourceCommand is a command to replay, with the database that it applies to.
type sourceCommand struct {
	db    uint8
	words [][]byte
}

// commit applies cmds and stores the session's state, atomically in one log entry.
func (s *session) commit(ctx context.Context, cmds []sourceCommand) error {
	state, err := json.Marshal(s.state)
	if err != nil {
		return err
	}
	return s.commitState(ctx, string(state), cmds)
}

// commitState is commit with an encoded state. An empty state ends the migration. It sends
//
//	PINGD.FOLLOW version state [db numwords word ...] ...
//
// Retrying is safe, because the engine applies the entry only if the stored state still has the
// expected version, and otherwise replies OUTDATED. An error that a retry cannot fix is returned as
// a haltError, which pauses the migration.
func (s *session) commitState(ctx context.Context, state string, cmds []sourceCommand) error {
	words := [][]byte{[]byte("PINGD.FOLLOW"), strconv.AppendUint(nil, s.version, 10), []byte(state)}
	for _, c := range cmds {
		words = append(words, strconv.AppendUint(nil, uint64(c.db), 10), strconv.AppendInt(nil, int64(len(c.words)), 10))
		words = append(words, c.words...)
	}
	deadline := time.Now().Add(commitTimeout)
	for {
		var out engine.Replies
		err := s.cfg.Store.Do(ctx, []engine.Command{{Proto: resp.RESP2, Args: words}}, &out)
		reply := string(out.Buf)
		current := s.cfg.Store.Engine().Source()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil && reply[0] == '*': // an array means success
			s.version++
			return s.countFailedCommands(reply)
		case strings.HasPrefix(reply, "-OUTDATED"):
			if current.State != state || current.Version != s.version+1 {
				return errSuperseded
			}
			s.version++ // an earlier try was applied, but its reply was lost
			return nil
		case err == nil && !strings.HasPrefix(reply, "-OOM"):
			return haltError{errors.New(strings.TrimSpace(reply[1:]))}
		case err == nil:
			err = errors.New("the cluster has reached its memory limit: raise --store-maxmemory or delete keys on the source")
		case errors.Is(err, replica.ErrTooLarge), errors.Is(err, replica.ErrLevel):
			return haltError{err}
		}
		if time.Now().After(deadline) {
			return err
		}
		if !backoff.Sleep(ctx, commitRetryDelay) {
			return ctx.Err()
		}
	}
}

// countFailedCommands records the failures in a reply to PINGD.FOLLOW. The reply is an array of the
// number of failed commands and the first error.
func (s *session) countFailedCommands(reply string) error {
	lines := strings.SplitN(reply, "\r\n", 4) // array header, count, string header, string
	count, err := strconv.Atoi(strings.TrimPrefix(lines[1], ":"))
	if err != nil || count == 0 {
		return err
	}
	firstError := strings.TrimSpace(lines[3])
	if s.state.Failed == 0 {
		s.state.FirstFail = firstError
	}
	s.state.Failed += count
	s.logger().Warn("commands replicated from the source failed", "errors", count, "first", firstError)
	return nil
}
