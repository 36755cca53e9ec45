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
	// Name is this node's name, which is also shown as the name of the host. Default: the host
	// name.
	Name string
	// Version is shown on the page.
	Version string

	// Cluster returns the state of the whole cluster. It is called up to once a second with a
	// deadline, and never concurrently. If it is nil, the monitor shows only its own host.
	Cluster func(ctx context.Context) (cluster.State, error)
	// Past returns the states that the processes of the cluster have kept for the given period, one
	// for each second, oldest first. If it is nil, missed seconds remain gaps.
	Past func(ctx context.Context, from, to time.Time) ([]cluster.State, error)
	// Peer returns the address of another node's monitor. If it is nil, there are no peers.
	Peer func(node string) (api.Peer, bool)
	// Dial opens HTTP connections to peers. If it is nil, the default of net/http is used.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// DialTLS opens HTTPS connections to peers. If it is nil, the default of net/http is used.
	DialTLS func(ctx context.Context, network, addr string) (net.Conn, error)

	// HostProc and HostSys are where the host's /proc and /sys are mounted.
	// Default: /host/proc and /host/sys where those exist (the usual mounts of a
	// monitoring container), else /proc and /sys.
	HostProc, HostSys string
	// HostRoot is where the host's / is mounted. It is needed to measure disk space. Default:
	// /host/root where that exists, else / if HostProc is /proc.
	HostRoot string
	// Engine is the socket of a container engine, which knows the names of
	// containers. Default: /var/run/docker.sock; "off" disables it.
	Engine string

	// Span is how long values are kept in memory at a resolution of one second. The default is an
	// hour and the minimum is 5 minutes. An hour of one series takes about 14 KB.
	Span time.Duration
	// Dir is the directory of the history on disk. If it is empty, the history is only in memory.
	Dir string
	// Keep is how long the history on disk is kept. Default 30 days.
	Keep time.Duration

	// Rules are the alert rules. If it is nil, alert.Defaults is used.
	Rules []alert.Rule
	// Channels deliver notifications of alerts.
	Channels []notify.Channel
	// Page is the address of the page, for links in notifications.
	Page string
	// Heartbeat is an optional URL that is requested every minute while clients are being served.
	Heartbeat string

	// Actions lets users who pass Authorize make changes from the page: silences, notes, and the
	// changes that Operator offers.
	Actions bool
	// Inspect provides the detail views of the page, such as failed requests and logs.
	Inspect api.Inspect
	// Silences shares silences among all monitors of a cluster. If it is nil, this monitor keeps
	// its own silences.
	Silences Silences
	// Notes shares users' notes among all monitors of a cluster. If it is nil, this monitor keeps
	// its own notes.
	Notes Notes
	// Operator drains backends and changes their weights. If it is nil, the page does not offer
	// that.
	Operator Operator

	// Hosts are further accepted values of the Host header; see api.Config.
	Hosts []string
	// Authorize, if set, decides whether a request is served. Rejected requests get status 401.
	// Usually the admin listener has already checked the request.
	Authorize func(*http.Request) bool
	// Logger receives warnings and changes of state. If it is nil, they are discarded.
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

// Notes stores users' notes for all monitors of a cluster. It keeps them long enough for a monitor
// that was down to catch up.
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

// containerRefusal is shown to an operator who opens the page of a container that has no secret.
// All requests come from the container engine's network, so the operator's requests cannot be
// recognized as local.
const containerRefusal = "in a container, operators must log in with a secret. In the directory of compose.yaml, run: " +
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
	c.HostProc = chooseDir(c.HostProc, "/host/proc", "/proc")
	c.HostSys = chooseDir(c.HostSys, "/host/sys", "/sys")
	root := ""
	if c.HostProc == "/proc" {
		root = "/"
	}
	c.HostRoot = chooseDir(c.HostRoot, "/host/root", root)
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

// chooseDir returns configured if it is not empty, otherwise usual if that directory exists, and
// otherwise fallback.
func chooseDir(configured, usual, fallback string) string {
	if configured != "" {
		return configured
	}
	if i, err := os.Stat(usual); err == nil && i.IsDir() {
		return usual
	}
	return fallback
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
