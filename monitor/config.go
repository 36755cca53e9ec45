package monitor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/monitor/alert"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/notify"
)

// Config configures a Monitor. The zero value watches the monitor's own host and keeps the
// history in memory.
type Config struct {
	// Name is this node's name, shown as that of the host. Default: the host name.
	Name string
	// Version is shown on the page.
	Version string

	// Cluster returns the state of the whole cluster. It is called once a second with a
	// deadline, never concurrently. Nil: the monitor shows its host only.
	Cluster func(ctx context.Context) (cluster.State, error)
	// Past returns the states that the processes of the cluster remember of the seconds
	// from..to, one a second, oldest first. Nil: missed seconds stay gaps.
	Past func(ctx context.Context, from, to time.Time) ([]cluster.State, error)
	// Peer returns the address of another node's monitor. Nil: there are no peers.
	Peer func(node string) (api.Peer, bool)
	// Dial opens connections to peers with http. Nil: the default of net/http.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// DialTLS opens connections to peers with https. Nil: the default of net/http.
	DialTLS func(ctx context.Context, network, addr string) (net.Conn, error)

	// HostProc and HostSys are where the host's /proc and /sys are mounted.
	// Default: /host/proc and /host/sys where those exist (the usual mounts of a
	// monitoring container), else /proc and /sys.
	HostProc, HostSys string
	// HostRoot is where the host's / is mounted, for the space on its disks.
	// Default: /host/root where that exists, else / if HostProc is /proc.
	HostRoot string
	// Engine is the socket of a container engine, which knows the names of
	// containers. Default: /var/run/docker.sock; "off" disables it.
	Engine string

	// Span is how long every second is kept in memory. Default 1 h, at least 5 minutes; an
	// hour of a series takes about 14 KB.
	Span time.Duration
	// Dir is the directory of the history on disk. Empty: memory only.
	Dir string
	// Keep is how long the history on disk is kept. Default 30 days.
	Keep time.Duration

	// Rules are the alert rules. Nil: alert.Defaults.
	Rules []alert.Rule
	// Channels deliver notifications of alerts.
	Channels []notify.Channel
	// Page is the address of the page, for links in notifications.
	Page string
	// Heartbeat is a URL that is called each minute while visitors are served. Empty: none.
	Heartbeat string

	// Actions lets users who pass Authorize change something from the page: silences, and
	// what Operator offers.
	Actions bool
	// Inspect has the sources of what a click on the page opens.
	Inspect api.Inspect
	// Silences stores silences for all monitors of a cluster. Nil: this monitor keeps its
	// own.
	Silences Silences
	// Notes stores what users noted for all monitors of a cluster. Nil: this monitor keeps its own.
	Notes Notes
	// Operator changes backends. Nil: the page does not offer it.
	Operator Operator

	// Hosts are further accepted values of the Host header; see api.Config.
	Hosts []string
	// Authorize, when set, decides whether a request is served; others are answered 401.
	// The admin listener usually checks requests before.
	Authorize func(*http.Request) bool
	// Logger gets warnings and changes of state. Nil discards them.
	Logger *slog.Logger
	// Metrics, when set, is where the monitor registers as a collector.
	Metrics prometheus.Registerer
}

// Silences stores the silences of all monitors of a cluster.
type Silences interface {
	// Watch calls fn with all silences, at first and after each change, until ctx ends.
	Watch(ctx context.Context, fn func([]alert.Silence)) error
	Put(ctx context.Context, s alert.Silence) error
	Delete(ctx context.Context, id string) error
}

// Notes stores the notes of users for all monitors of a cluster, for as long as a monitor may be down.
type Notes interface {
	// Watch calls fn with all notes, at first and after each change, until ctx ends.
	Watch(ctx context.Context, fn func([]cluster.Note)) error
	Put(ctx context.Context, n cluster.Note) error
}

// Operator changes how proxies use backends. Can reports which of its methods work.
type Operator interface {
	Can() (drain, weight bool)
	Drain(ctx context.Context, backend string, drain bool) error
	SetWeight(ctx context.Context, backend string, weight int) error
}

// containerRefusal is for operators who open the page of a container without a secret: all requests come
// from the engine's network, also their own.
const containerRefusal = "in containers, a secret tells who they are. In the folder of compose.yaml: " +
	"echo PINGD_SECRET=$(head -c 24 /dev/urandom | base64) >> .env && docker compose up -d; then log in with it"

const (
	minSpan       = 5 * time.Minute
	maxSpan       = 24 * time.Hour
	maxKeep       = 400 * 24 * time.Hour
	defaultEngine = "/var/run/docker.sock"
)

// withDefaults returns c with defaults filled in, or an error that lists every mistake.
func (c Config) withDefaults() (Config, error) {
	var errs []error
	if c.Span == 0 {
		c.Span = time.Hour
	}
	if c.Span < minSpan || c.Span > maxSpan {
		errs = append(errs, fmt.Errorf("monitor span %v is not between %v and %v", c.Span, minSpan, maxSpan))
	}
	if c.Keep < 0 || c.Keep > maxKeep {
		errs = append(errs, fmt.Errorf("monitor keep %v is not between 0 and %v", c.Keep, maxKeep))
	}
	c.HostProc = firstDir(c.HostProc, "/host/proc", "/proc")
	c.HostSys = firstDir(c.HostSys, "/host/sys", "/sys")
	root := ""
	if c.HostProc == "/proc" {
		root = "/"
	}
	c.HostRoot = firstDir(c.HostRoot, "/host/root", root)
	if c.Engine == "" {
		c.Engine = defaultEngine
	}
	if c.Name == "" {
		c.Name, _ = os.Hostname() // without a host name: "localhost" below
	}
	if c.Name == "" {
		c.Name = "localhost"
	}
	if c.Rules == nil {
		c.Rules = alert.Defaults()
	}
	if c.Inspect.Refusal == "" && inContainer() {
		c.Inspect.Refusal = containerRefusal
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c, errors.Join(errs...)
}

// firstDir returns set unless it is empty, else usual if that is a directory, else last.
func firstDir(set, usual, last string) string {
	if set != "" {
		return set
	}
	if i, err := os.Stat(usual); err == nil && i.IsDir() {
		return usual
	}
	return last
}

// inContainer reports whether this process runs in a container of Docker or Podman.
func inContainer() bool {
	for _, mark := range [...]string{"/.dockerenv", "/run/.containerenv"} {
		if _, err := os.Stat(mark); err == nil {
			return true
		}
	}
	return false
}
