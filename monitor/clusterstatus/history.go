package clusterstatus

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"time"

	"pingd/monitor/cluster"
)

// maxHistory is the maximum size of the history of one process, in bytes.
const maxHistory = 64 << 20

// History returns the state of the cluster for each second in the given period that any process has
// recorded, oldest first. Request only a few minutes at a time.
func (c *Collector) History(ctx context.Context, from, to time.Time) ([]cluster.State, error) {
	nodes, err := c.Nodes()
	if err != nil {
		return nil, err
	}
	recorded := make([]map[int64]*ProcessStatus, len(nodes))
	path := fmt.Sprintf("/status/past?from=%d&to=%d", from.Unix(), to.Unix())
	forEachConcurrently(len(nodes), func(i int) {
		// Skip processes that do not respond, and older versions that keep no history.
		if c.silent.lastTimeout(nodes[i].Admin) != nil {
			return
		}
		_ = c.get(ctx, nodes[i].Admin, path, func(r io.Reader) (err error) {
			recorded[i], err = readHistory(r)
			return err
		})
	})
	var out []cluster.State
	statuses, errs := make([]*ProcessStatus, len(nodes)), make([]error, len(nodes))
	for t := from.Unix(); t <= to.Unix(); t++ {
		found := false
		for i := range nodes {
			statuses[i] = recorded[i][t]
			found = found || statuses[i] != nil
		}
		if found {
			out = append(out, merge(time.Unix(t, 0).UTC(), nodes, statuses, errs))
		}
	}
	return out, ctx.Err()
}

// readHistory reads lines of "<unix seconds> <JSON>".
func readHistory(r io.Reader) (map[int64]*ProcessStatus, error) {
	out := map[int64]*ProcessStatus{}
	lines := bufio.NewScanner(io.LimitReader(r, maxHistory))
	lines.Buffer(nil, maxResponseSize)
	for lines.Scan() {
		number, status, _ := bytes.Cut(lines.Bytes(), []byte{' '})
		t, err := strconv.ParseInt(string(number), 10, 64)
		if err != nil {
			return out, fmt.Errorf("read status history: %w", err)
		}
		st := new(ProcessStatus)
		if err := json.Unmarshal(status, st); err != nil {
			return out, fmt.Errorf("read status history: %w", err)
		}
		out[t] = st
	}
	return out, lines.Err()
}
