package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// replicaOf is REPLICAOF host port, and REPLICAOF NO ONE.
func (c *conn) replicaOf(args [][]byte) {
	host, port := string(args[1]), string(args[2])
	if strings.EqualFold(host, "no") && strings.EqualFold(port, "one") {
		c.done(c.srv.changeFollow(c.ctx, func(followState, bool) (*followState, error) { return nil, nil }))
		return
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		c.Fail("ERR Invalid master port")
		return
	}
	c.done(c.srv.startFollow(c.ctx, net.JoinHostPort(host, port), false, false))
}

// pingdFollow is PINGD FOLLOW [url [REPLACE] [SKIP]] and PINGD FOLLOW SWITCH: it begins to copy another
// server, tells how far that is, and makes the cluster take over.
func (c *conn) pingdFollow(args [][]byte) {
	if len(args) == 2 {
		c.json(c.srv.followView())
		return
	}
	if len(args) == 3 && strings.EqualFold(string(args[2]), "switch") {
		c.done(c.srv.changeFollow(c.ctx, func(st followState, ok bool) (*followState, error) {
			if !ok {
				return nil, errors.New("no other server is being copied")
			}
			if st.loads() { // it would begin again
				return nil, errors.New("the data of the other server is still being loaded: switch once INFO replication shows master_sync_in_progress:0")
			}
			st.Switch, st.Problem = true, ""
			return &st, nil
		}))
		return
	}
	replace, skip := false, false
	for _, word := range args[3:] {
		switch strings.ToLower(string(word)) {
		case "replace":
			replace = true
		case "skip":
			skip = true
		default:
			c.Fail(resp.MsgSyntax)
			return
		}
	}
	c.done(c.srv.startFollow(c.ctx, string(args[2]), replace, skip))
}

// startFollow begins to copy a server after it has answered.
func (s *Server) startFollow(ctx context.Context, url string, replace, skip bool) error {
	from, err := parseSource(url)
	if err != nil {
		return err
	}
	other, err := from.dial(ctx, s.cfg.dialSource)
	if err == nil {
		err = other.masterOnly()
		_ = other.Close()
	}
	if err != nil {
		if !strings.Contains(url, "://") && strings.Contains(err.Error(), "needs a password") {
			err = fmt.Errorf("%w: PINGD FOLLOW with that address in place of REPLICAOF", err)
		}
		return err
	}
	return s.changeFollow(ctx, func(st followState, ok bool) (*followState, error) {
		keys := 0
		for _, n := range s.cfg.Store.Engine().Stats().Keys {
			keys += n
		}
		if !ok && keys > 0 && !replace {
			return nil, fmt.Errorf("the cluster has %d keys, which the copy would replace: FLUSHALL removes them, pingd restore --follow --replace does so too", keys)
		}
		return &followState{URL: url, Skip: skip, ID: st.ID, Offset: st.Offset, DB: st.DB, Parts: st.Parts}, nil
	})
}

// changeFollow replaces the state of the copy by the one that change returns; nil ends the copy.
func (s *Server) changeFollow(ctx context.Context, change func(st followState, ok bool) (*followState, error)) error {
	for ctx.Err() == nil {
		version := s.cfg.Store.Engine().Source().Version
		st, ok := s.following()
		next, err := change(st, ok)
		if err != nil || next == nil && !ok {
			return err
		}
		var state []byte
		if next != nil {
			if state, err = json.Marshal(next); err != nil {
				return err
			}
		}
		var out engine.Replies
		if err := s.cfg.Store.Do(ctx, []engine.Command{{Proto: 2, Args: [][]byte{
			[]byte("PINGD.FOLLOW"), strconv.AppendUint(nil, version, 10), state,
		}}}, &out); err != nil {
			return err
		}
		switch reply := string(out.Buf); {
		case reply[0] == '*':
			return nil
		case !strings.HasPrefix(reply, "-OUTDATED"): // the node that copies was faster
			return errors.New(strings.TrimSpace(reply[1:]))
		}
	}
	return ctx.Err()
}

// followView is the reply to PINGD FOLLOW.
type followView struct {
	Source string `json:"source,omitempty"` // empty: no server is being copied
	Loads  bool   `json:"loads,omitempty"`  // its snapshot, still
	Offset int64  `json:"offset,omitempty"`
	Switch bool   `json:"switch,omitempty"`
	followReport
}

func (s *Server) followView() followView {
	st, ok := s.following()
	if !ok {
		return followView{}
	}
	return st.view()
}

// loads reports whether the snapshot is not loaded yet.
func (st *followState) loads() bool { return st.ID == "" || st.Parts > 0 }

func (st *followState) view() followView {
	from, _ := parseSource(st.URL)
	return followView{from.String(), st.loads(), st.Offset, st.Switch, st.followReport}
}
