package top

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/state"
	"pingd/monitor/termtext"
)

// Snapshot is the state that a monitor reports at one moment.
type Snapshot struct {
	Verdict cluster.Verdict
	Cluster cluster.State
	Details state.Details
	Alerts  api.Alerts
	Events  []cluster.Event // oldest first
	Now     api.Now
	Past    recentSeries // the charted series of the last two minutes

	tabData tabData // fetched only while the tab that shows it is open
}

// recentSeries decodes an api.Series, in which gaps are null.
type recentSeries struct {
	Avg map[string][]*float64 `json:"avg"`
}

// values returns the values of one series, with NaN for gaps.
func (p recentSeries) values(name string) []float64 {
	out := make([]float64, len(p.Avg[name]))
	for i, v := range p.Avg[name] {
		out[i] = math.NaN()
		if v != nil {
			out[i] = *v
		}
	}
	return out
}

// value returns the latest value of a series, or NaN if there is none.
func (s *Snapshot) value(name string) float64 {
	if v, ok := s.Now.Values[name]; ok {
		return v
	}
	return math.NaN()
}

// chartedSeries lists the series that are shown as charts.
const chartedSeries = "requests.rate,requests.error_share,latency.p99,raft.commits,cpu.busy,mem.used"

// Client reads the API of a monitor. It is not safe for concurrent use.
type Client struct {
	Base string      // http://host:port
	Node string      // the node whose host is shown; if empty, the monitor's own
	HTTP http.Client // must add the secret, if the monitor requires one
}

// statusError is an error response from the monitor. prefix names the request and the status, and
// text is the reason that the monitor gave.
type statusError struct{ prefix, text string }

func (r *statusError) Error() string { return r.prefix + r.text }

const maxResponseSize = 32 << 20

// Fetch returns the current state.
func (c *Client) Fetch(ctx context.Context) (*Snapshot, error) {
	s := new(Snapshot)
	for _, q := range [...]struct {
		path, query string
		to          any
	}{
		{"verdict", "", &s.Verdict},
		{"cluster", "", &s.Cluster},
		{"details", "", &s.Details},
		{"alerts", "", &s.Alerts},
		{"events", "limit=30", &s.Events},
		{"now", "name=cpu.*,mem.*,psi.*,load.*,disk.*,net.rx,net.tx,tcp.retrans,requests.*,latency.*,raft.*,backend.*,proxy.*,store.*,swap.*", &s.Now},
		{"series", "from=-119&step=2&name=" + chartedSeries, &s.Past}, // two minutes, in steps of two seconds
	} {
		if err := c.get(ctx, q.path, q.query, q.to); err != nil {
			return nil, err
		}
	}
	// Events arrive in the order in which the monitor learned of them, which can differ from the
	// order in which they happened.
	slices.SortStableFunc(s.Events, func(a, b cluster.Event) int { return a.Time.Compare(b.Time) })
	return s, nil
}

// Summary returns the first lines of the screen, which say whether clients are being served and
// what is wrong.
func (c *Client) Summary(ctx context.Context, now time.Time) ([]Line, error) {
	s := new(Snapshot)
	if err := c.get(ctx, "verdict", "", &s.Verdict); err != nil {
		return nil, err
	}
	if err := c.get(ctx, "alerts", "", &s.Alerts); err != nil {
		return nil, err
	}
	return append(verdictLines(s, now), alertLines(s, now, false /* all */)...), nil
}

// Cluster returns the state of the cluster as the monitor last saw it.
func (c *Client) Cluster(ctx context.Context) (state cluster.State, err error) {
	err = c.get(ctx, "cluster", "", &state)
	return state, err
}

func (c *Client) get(ctx context.Context, path, query string, to any) error {
	address := c.Base + "/api/v1/" + path + "?" + query
	if c.Node != "" {
		address += "&node=" + url.QueryEscape(c.Node)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return fmt.Errorf("query %s: %w", c.Base, err)
	}
	resp, err := c.HTTP.Do(r)
	if err != nil {
		return fmt.Errorf("query %s: %w\nhint: use --admin-addr=HOST:PORT with the admin listener of a process with role monitor", c.Base, err)
	}
	defer resp.Body.Close()
	body := io.LimitReader(resp.Body, maxResponseSize)
	switch {
	case resp.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("%s requires the secret\nhint: --secret-file=FILE", c.Base)
	case resp.StatusCode == http.StatusNotFound && c.Node == "":
		return fmt.Errorf("%s has no monitor\nhint: --admin-addr=HOST:PORT of a process with role monitor", c.Base)
	case resp.StatusCode == http.StatusNotFound:
		return fmt.Errorf("node %s has no monitor\nhint: pingd top --once, without a name, lists the hosts", termtext.Sanitize(c.Node))
	case resp.StatusCode != http.StatusOK:
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // an incomplete text is enough
		return &statusError{prefix: fmt.Sprintf("query %s: %s: ", c.Base, resp.Status), text: termtext.Sanitize(strings.TrimSpace(string(text)))}
	}
	if err := json.NewDecoder(body).Decode(to); err != nil {
		return fmt.Errorf("read the response from %s: %w", c.Base, err)
	}
	return nil
}
