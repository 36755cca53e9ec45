package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/supervisor"
)

// newProgram builds the role that supervises the user's programs under "pingd run".
func newProgram(p *process) (role, error) {
	programs, err := programsOf(&p.opts)
	if err != nil {
		return nil, err
	}
	a, err := supervisor.New(supervisor.Config{
		Programs: programs, Name: p.opts.Name, Host: p.advertise, Port: p.opts.AppPorts, Env: p.programEnv(),
		Check: p.opts.AppCheck, Register: func(ctx context.Context, name, addr string) error {
			options := ""
			if p.opts.AppCheck != "" {
				options = "check=" + p.opts.AppCheck
			}
			return p.registration(name, addr, options).Register(ctx)
		},
		StartTimeout: p.opts.AppStartTimeout, StopTimeout: p.opts.AppStopTimeout,
		Stdout: p.stdout, Stderr: os.Stderr, RecordLine: p.output.Add, Log: p.log,
	})
	if err != nil {
		return nil, err
	}
	r := &program{Application: a}
	p.program = r
	return r, nil
}

// programsOf returns the program from the command line, or the programs in the Procfile, with their
// numbers of instances. --copies sets these numbers by program name. A number without a name, which
// has the key "", applies to the program that serves requests.
func programsOf(o *config.Options) ([]supervisor.Program, error) {
	copies, err := o.InstanceCounts()
	if err != nil {
		return nil, err
	}
	programs := []supervisor.Program{{Name: "app", Args: o.Program, Serves: true}}
	if len(o.Program) == 0 {
		text, err := config.ReadText(o.Procfile)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("no program is given, and there is no %s here\nhint: pingd run -- gunicorn app.wsgi -b '0.0.0.0:$PORT'", o.Procfile)
		}
		if err == nil {
			programs, err = supervisor.ParseProcfile(text)
		}
		if err != nil {
			return nil, fmt.Errorf("--procfile=%s: %w", o.Procfile, err)
		}
	}
	var names []string
	for i := range programs {
		p := &programs[i]
		names = append(names, p.Name)
		n, explicit := copies[p.Name]
		switch {
		case explicit:
			p.Copies = n
		case p.Serves:
			p.Copies = copies[""]
		default:
			p.Copies = 1
		}
	}
	if unknown := config.UnknownPrograms(copies, names); len(unknown) > 0 {
		return nil, fmt.Errorf("--copies=%s: there is no program %s\nhint: the programs are %s", o.Copies, strings.Join(unknown, ", "), strings.Join(names, ", "))
	}
	return programs, nil
}

// programEnv returns the environment variables that tell a program how to reach the store. It omits
// variables that the user has already set.
func (p *process) programEnv() []string {
	var env []string
	set := func(name, value string) {
		if _, exists := os.LookupEnv(name); !exists && value != "" {
			env = append(env, name+"="+value)
		}
	}
	u := url.URL{Scheme: "redis", Path: "/0"}
	if p.certs != nil {
		u.Scheme = "rediss"
	}
	if addrs := p.storeAddrs(); len(addrs) > 0 {
		u.Host = addrs[0]
	}
	if lines := append(p.opts.AppSecret.Lines(), p.opts.Secret.Lines()...); len(lines) > 0 {
		u.User = url.UserPassword("", lines[0])
	}
	set("REDIS_URL", u.String())
	var sentinels []string
	if addr := p.listenerAddr("sentinel-addr"); addr != "" {
		sentinels = append(sentinels, addr)
	}
	for _, addr := range p.opts.JoinAddrs() {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			host = addr
		}
		sentinels = append(sentinels, net.JoinHostPort(host, config.DefaultSentinelPort))
	}
	set("REDIS_SENTINELS", strings.Join(sentinels, ","))
	set("REDIS_MASTER_NAME", cmp.Or(p.opts.MasterName, "master"))
	return env
}

// program is the user's program as a role.
type program struct {
	*supervisor.Application
	reloading atomic.Bool
}

var errReloading = errors.New("a reload is already in progress")

// Reload replaces all instances. It fails if another reload is in progress.
func (r *program) Reload(ctx context.Context) error {
	if !r.reloading.CompareAndSwap(false, true) {
		return errReloading
	}
	defer r.reloading.Store(false)
	return r.Application.Reload(ctx)
}

// ServeHTTP replaces all instances and responds when that is done.
func (r *program) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if req.Method != http.MethodPost || req.URL.Path != "/program/reload" {
		http.Error(w, "POST /program/reload replaces the instances", http.StatusNotFound)
		return
	}
	if err := r.Reload(req.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	_, _ = fmt.Fprintln(w, "replaced")
}

// reloadProgram replaces the instances in response to a signal, and logs the result.
func (p *process) reloadProgram(ctx context.Context) {
	if err := p.program.Reload(ctx); err != nil {
		p.log.Error("could not replace the program", "err", err)
		return
	}
	p.log.Info("all instances of the program have been replaced")
}
