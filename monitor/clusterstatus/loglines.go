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
	errNoProcess = errors.New("no log lines: pingd has not started a process of that name, or that node runs an older version")
	errNoSecret  = errors.New("that node sends its log to operators only: start all nodes with --secret-file=FILE")
)

// troublesCacheTime is how long the result of Troubles is cached, so that many open pages cause no
// more requests to the nodes than one page.
const troublesCacheTime = 5 * time.Second

// cachedTroubles is the last result of Troubles.
type cachedTroubles struct {
	sync.Mutex
	at   time.Time
	list []cluster.Event
}

// Troubles returns the latest warnings and errors from the logs of all nodes, oldest first. It
// skips nodes that do not respond or that deny access to their log.
func (c *Collector) Troubles(ctx context.Context) ([]cluster.Event, error) {
	c.troublesCache.Lock()
	defer c.troublesCache.Unlock()
	if time.Since(c.troublesCache.at) < troublesCacheTime {
		return c.troublesCache.list, nil
	}
	nodes, err := c.Nodes()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found := make([]adminclient.LastLines, len(nodes))
	errs := make([]error, len(nodes))
	forEachConcurrently(len(nodes), func(i int) {
		if c.silent.lastTimeout(nodes[i].Admin) != nil {
			return
		}
		errs[i] = c.get(ctx, nodes[i].Admin, "/log?troubles=1", func(r io.Reader) error {
			return json.NewDecoder(io.LimitReader(r, maxResponseSize)).Decode(&found[i])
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
	c.troublesCache.at, c.troublesCache.list = time.Now(), list
	return list, nil
}

// LogLines returns the last lines of a node's log, or the last output of a program that a node has
// started. The name of such a program starts with the name of its node.
func (c *Collector) LogLines(ctx context.Context, name string) (api.LogLines, error) {
	nodes, err := c.Nodes()
	if err != nil {
		return api.LogLines{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name = name[strings.LastIndexByte(name, '/')+1:] // strip the service from SERVICE/BACKEND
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
		err = c.get(ctx, n.Admin, path, func(r io.Reader) error {
			if err := json.NewDecoder(io.LimitReader(r, maxResponseSize)).Decode(&last); err != nil {
				return fmt.Errorf("read the log of %s: %w", n.Name, err)
			}
			return nil
		})
		if err == nil {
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
