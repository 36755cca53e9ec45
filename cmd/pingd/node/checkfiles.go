package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"pingd/cmd/pingd/config"
	"pingd/proxy/tlscert"
)

// serviceUser is the user of the service that the packages install.
const serviceUser = "pingd"

// CheckStart looks at the files and ports that a start would use, and changes nothing. Certificates that
// would end the start are an error. What this user cannot write to or bind is a warning: the service often
// has another user, or another machine. Root who checks the service's own file learns what its user cannot
// read, as an error.
func CheckStart(o config.Options, tryBind func(addr string) error) (warnings []string, err error) {
	if o.Command != "" {
		return nil, nil
	}
	warn := func(flag, path string, parents bool) {
		if err := writable(path, parents); err != nil {
			warnings = append(warnings, fmt.Sprintf("--%s=%s: %v for this user", flag, path, err))
		}
	}
	if o.Starts(config.Store) {
		warn("data", o.Data, true)
	}
	if o.Starts(config.Proxy) {
		if o.AccessLog != config.Off && o.AccessLog != "-" {
			warn("access-log", o.AccessLog, false)
		}
		if len(o.ProxyCert) > 0 {
			_, err = tlscert.NewFiles(tlscert.New(), o.ProxyCert, slog.New(slog.DiscardHandler))
		}
	}
	for _, busy := range checkPorts(o, tryBind) {
		warnings = append(warnings, strings.ReplaceAll(busy.Error(), "\nhint: ", "; "))
	}
	if account, lookup := user.Lookup(serviceUser); lookup == nil && os.Geteuid() == 0 && o.Config == config.ServiceConfig {
		if log := filepath.Clean(o.AccessLog); filepath.IsAbs(log) && !strings.HasPrefix(log, "/var/log/pingd/") {
			warnings = append(warnings, "--access-log="+log+": the service may write to /var/log/pingd/ only, unless its unit has ReadWritePaths="+filepath.Dir(log))
		}
		for _, file := range unreadableFor(account, readFiles(o)) {
			err = errors.Join(err, fmt.Errorf("%s: the user %s, as whom the service runs, may not read it\nhint: chgrp %[2]s %[1]s && chmod g+r %[1]s   (and g+x for its directories)", file, serviceUser))
		}
	}
	return warnings, err
}

// readFiles returns the files that the process itself reads. systemd passes ServiceSecret to it.
func readFiles(o config.Options) []string {
	files := []string{o.Config, o.TLSCert, o.TLSKey, o.TLSCa, o.ErrorPages, o.MonitorSMTPFile}
	for _, text := range o.ProxyCert {
		if cert, key := tlscert.Named(text); !tlscert.IsSelfSigned(cert) {
			files = append(files, cert, key)
		}
	}
	if o.SecretFile != config.ServiceSecret {
		files = append(files, o.SecretFile)
	}
	var named []string
	for _, file := range files {
		if file != "" {
			named = append(named, file)
		}
	}
	return named
}

// unreadableFor returns the files that a user may not read. A process of that user asks the kernel, since
// the mode alone does not tell.
func unreadableFor(account *user.User, files []string) []string {
	uid, err1 := strconv.ParseUint(account.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(account.Gid, 10, 32)
	ids, err3 := account.GroupIds()
	if errors.Join(err1, err2, err3) != nil {
		return nil
	}
	as := &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	for _, id := range ids {
		if n, err := strconv.ParseUint(id, 10, 32); err == nil {
			as.Groups = append(as.Groups, uint32(n))
		}
	}
	const ask = `for file; do [ -r "$file" ] || printf '%s\0' "$file"; done`
	cmd := exec.Command("/bin/sh", append([]string{"-c", ask, "sh"}, files...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: as}
	out, err := cmd.Output()
	if err != nil {
		return nil
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })
}

// checkPorts returns an error for each address that cannot be bound. Ports of a pingd that runs are fine:
// its next start has them again.
func checkPorts(o config.Options, tryBind func(addr string) error) (errs []error) {
	for _, l := range o.Listeners() {
		if _, socket := l.UnixPath(); socket {
			continue
		}
		err := tryBind(l.Addr)
		if errors.Is(err, syscall.EADDRINUSE) {
			taken := takenPort{l, err}
			if owner := ownersOf("/proc", []int{taken.port()})[taken.port()]; owner.name != "pingd" {
				errs = append(errs, inUseError(taken, owner))
			}
		} else if err != nil {
			errs = append(errs, listenError(l, err))
		}
	}
	return errs
}

// TryBind binds an address for a moment, without accepting connections.
func TryBind(addr string) error {
	a, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return err
	}
	if a.IP == nil {
		a.IP = net.IPv4zero
	}
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: a.Port, Addr: [16]byte(a.IP.To16())})
	if ip := a.IP.To4(); ip != nil {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Port: a.Port, Addr: [4]byte(ip)}
	}
	socket, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	if err := unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return unix.Bind(socket, to)
}

// writable returns why path cannot be written, or made if it does not exist: with its parents, or only
// in a directory that exists.
func writable(path string, parents bool) error {
	path = filepath.Clean(path)
	for first := true; ; first = false {
		_, err := os.Stat(path)
		if !errors.Is(err, fs.ErrNotExist) || !first && !parents {
			break
		}
		path = filepath.Dir(path)
	}
	return unix.Access(path, unix.W_OK)
}
