package clusterstatus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"pingd/monitor/adminclient"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
)

var (
	errNoProcess = errors.New("no log lines: pingd has not started a process of that name, or is an older version there")
	errNoSecret  = errors.New("that node sends its log to operators only: start all nodes with --secret-file=FILE")
)

// troublesAge is how old the list of Troubles may be, so that many open pages ask the nodes no more than one.
const troublesAge = 5 * time.Second

// troubles is what Troubles returned last.
type troubles struct {
	sync.Mutex
	at   time.Time
	list []cluster.Event
}

// Troubles returns the last warnings and errors in the logs of all nodes, oldest first. Nodes that do not answer, or
// keep them to themselves, are left out.
func (c *Collector) Troubles(ctx context.Context) ([]cluster.Event, error) {
	c.troubles.Lock()
	defer c.troubles.Unlock()
	if time.Since(c.troubles.at) < troublesAge {
		return c.troubles.list, nil
	}
	nodes, err := c.Nodes()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	found := make([]adminclient.LastLines, len(nodes))
	errs := make([]error, len(nodes))
	each(len(nodes), func(i int) {
		if c.silent.lastTimeout(nodes[i].Admin) != nil {
			return
		}
		errs[i] = c.get(ctx, nodes[i].Admin, "/log?troubles=1", func(r io.Reader) error {
			return json.NewDecoder(io.LimitReader(r, limit)).Decode(&found[i])
		})
	})
	list, refused := []cluster.Event{}, 0
	for i := range nodes {
		if status, ok := errors.AsType[*statusError](errs[i]); ok && status.code == http.StatusForbidden {
			refused++
		}
		for _, e := range found[i].Troubles {
			severity := cluster.Warn
			if e.Level >= slog.LevelError {
				severity = cluster.Bad
			}
			list = append(list, cluster.Event{Time: e.Time, Kind: "log", Severity: severity, Subject: nodes[i].Name, Text: nodes[i].Name + ": " + e.Text})
		}
	}
	if refused == len(nodes) && refused > 0 {
		return nil, errNoSecret
	}
	slices.SortStableFunc(list, func(a, b cluster.Event) int { return a.Time.Compare(b.Time) })
	c.troubles.at, c.troubles.list = time.Now(), list
	return list, nil
}

// LogLines returns the last lines of the log of a node, or what a program wrote that a node started. The names of
// programs begin with that of their node.
func (c *Collector) LogLines(ctx context.Context, name string) (api.LogLines, error) {
	nodes, err := c.Nodes()
	if err != nil {
		return api.LogLines{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	name = name[strings.LastIndexByte(name, '/')+1:] // of SERVICE/SERVER
	err = errNoProcess
	for _, n := range nodes {
		path := "/log"
		if n.Name != name {
			if !strings.HasPrefix(name, n.Name+"-") {
				continue
			}
			path += "?of=" + url.QueryEscape(name)
		}
		var last adminclient.LastLines
		if err = c.get(ctx, n.Admin, path, func(r io.Reader) error {
			if err := json.NewDecoder(io.LimitReader(r, limit)).Decode(&last); err != nil {
				return fmt.Errorf("read the log of %s: %w", n.Name, err)
			}
			return nil
		}); err == nil {
			return api.LogLines{Of: name, Lines: last.Lines, Programs: last.Programs}, nil
		}
	}
	if refused, ok := errors.AsType[*statusError](err); ok {
		switch refused.code {
		case http.StatusForbidden:
			err = errNoSecret
		case http.StatusNotFound:
			err = errNoProcess
		}
	}
	return api.LogLines{}, err
}
