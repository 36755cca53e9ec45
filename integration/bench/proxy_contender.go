//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// contenders are the compared proxies in the order of the table.
var contenders = []struct {
	name  string
	start func(c *proxyCommand, ctx context.Context, env *session, lab *procs.Lab, backends []string) (*thirdparty.Proxy, error)
	extra bool // measured only if it is selected explicitly
}{
	{name: "pingd", start: pingdStarter("pingd")},
	{name: otherPingd, start: pingdStarter(otherPingd), extra: true},
	{name: "pingd-log", start: pingdStarter("pingd-log", "--access-log=")},
	{name: "pingd-full", start: pingdStarter("pingd-full", "--access-log=", "--rate-limit=1000000/s", "--sticky=SERVER", "--route=shop.example.org/cart=127.0.0.1:9"), extra: true},
	{name: "pingd-goroutines", start: pingdStarter("pingd-goroutines", "--proxy-loops=-1"), extra: true}, // without event loops
	{name: "haproxy", start: func(c *proxyCommand, ctx context.Context, _ *session, lab *procs.Lab, backends []string) (*thirdparty.Proxy, error) {
		return thirdparty.StartHAProxy(ctx, lab, "haproxy", c.Threads, backends)
	}},
	{name: "nginx", start: func(c *proxyCommand, ctx context.Context, _ *session, lab *procs.Lab, backends []string) (*thirdparty.Proxy, error) {
		if c.php != nil {
			return c.php.StartNginx(ctx, lab, "nginx", c.Threads)
		}
		return thirdparty.StartNginx(ctx, lab, "nginx", c.Threads, backends)
	}},
	{name: "caddy", start: func(c *proxyCommand, ctx context.Context, _ *session, lab *procs.Lab, backends []string) (*thirdparty.Proxy, error) {
		return thirdparty.StartCaddy(ctx, lab, "caddy", c.Threads, backends)
	}},
}

// otherPingd is the name of the pingd binary that --beside selects.
const otherPingd = "pingd-beside"

func contenderNames() []string {
	var names []string
	for _, c := range contenders {
		names = append(names, c.name)
	}
	return names
}

// start starts the backends, then the proxies.
func (c *proxyCommand) start(ctx context.Context, env *session, lab *procs.Lab) ([]*thirdparty.Proxy, error) {
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var backends []string
	if c.PHP {
		var err error
		if c.php, err = thirdparty.StartPHP(starting, lab, "php", 8 /* workers */); err != nil {
			return nil, err
		}
		if len(c.Only) == 0 {
			c.Only = []string{"pingd", "nginx"}
		}
		return c.startProxies(ctx, env, lab, nil)
	}
	for i := range c.Backends {
		b, err := thirdparty.StartBackend(starting, lab, "app"+strconv.Itoa(i+1), strings.Repeat("x", c.Bytes))
		if err != nil {
			return nil, err
		}
		backends = append(backends, b.Addr)
	}
	return c.startProxies(ctx, env, lab, backends)
}

// startProxies starts the proxies with the given backends and waits until each forwards a request.
// Caddy is skipped if it is not installed.
func (c *proxyCommand) startProxies(ctx context.Context, env *session, lab *procs.Lab, backends []string) ([]*thirdparty.Proxy, error) {
	if _, err := env.Binary(ctx, lab); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var proxies []*thirdparty.Proxy
	for _, contender := range contenders {
		named := slices.Contains(c.Only, contender.name) || (contender.name == otherPingd && c.Beside != "")
		byDefault := len(c.Only) == 0 && !contender.extra
		if !named && !byDefault {
			continue
		}
		p, err := contender.start(c, ctx, env, lab, backends)
		var missing *thirdparty.MissingError
		if errors.As(err, &missing) && contender.name == "caddy" {
			env.Log.Info("skipped", "proxy", contender.name, "why", "not on PATH")
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("start %s: %w", contender.name, err)
		}
		if err := p.WaitReady(ctx, procs.RespondsOK("http://"+p.Addr+"/")); err != nil {
			return nil, err
		}
		proxies = append(proxies, p)
	}
	return proxies, nil
}

// pingdStarter returns a function that starts a pingd with the given name and extra flags. If a
// flag ends in "=", the path of a file in the process's directory is appended to it.
func pingdStarter(name string, flags ...string) func(c *proxyCommand, ctx context.Context, env *session, lab *procs.Lab, backends []string) (*thirdparty.Proxy, error) {
	return func(c *proxyCommand, ctx context.Context, env *session, lab *procs.Lab, backends []string) (*thirdparty.Proxy, error) {
		binary, err := env.Binary(ctx, lab)
		if err != nil {
			return nil, err
		}
		if name == otherPingd {
			binary = c.Beside
		}
		admin, err := lab.Addr()
		if err != nil {
			return nil, err
		}
		addr, err := lab.Addr()
		if err != nil {
			return nil, err
		}
		tlsAddr, err := lab.Addr()
		if err != nil {
			return nil, err
		}
		dir, err := lab.Dir(name)
		if err != nil {
			return nil, err
		}
		cert, err := thirdparty.Certificate(dir)
		if err != nil {
			return nil, err
		}
		args := []string{
			"--role=proxy", "--name=bench", "--data=" + dir, "--admin-addr=" + admin, "--proxy-addr=" + addr, "--proxy-maxconn=12000",
			"--proxy-tls-addr=" + tlsAddr, "--proxy-cert=" + cert,
		}
		for _, f := range flags {
			if strings.HasSuffix(f, "=") {
				f += dir + "/out"
			}
			args = append(args, f)
		}
		for _, b := range backends {
			args = append(args, "--backend="+b)
		}
		if c.php != nil {
			args = append(args, "--route=/=unix:"+c.php.Socket+" proto=fastcgi files="+c.php.Files+" fallback=/index.php")
		}
		p, err := lab.Start(ctx, procs.Spec{
			Name: name, Path: binary, Args: args, Env: []string{"GOMAXPROCS=" + strconv.Itoa(c.Threads)},
		})
		if err != nil {
			return nil, err
		}
		return &thirdparty.Proxy{Process: p, Addr: addr, Secure: tlsAddr}, nil
	}
}
