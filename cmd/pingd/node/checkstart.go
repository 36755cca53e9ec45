package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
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

// serviceUser is the user that the packaged systemd service runs as.
const serviceUser = "pingd"

// CheckStart tests the files and ports that a start would use, without changing anything. It
// implements --check.
//
// An unusable certificate is an error. A path that this user cannot write or a port that it cannot
// bind is only a warning, because the service often runs as another user or on another machine.
// When root checks the service's own configuration, each file that the service's user cannot read
// is an error.
func CheckStart(o config.Options, tryBind func(addr string) error) (warnings []string, err error) {
	if o.Command != "" {
		return nil, nil
	}
	warnIfUnwritable := func(flag, path string, parents bool) {
		if err := checkWritable(path, parents); err != nil {
			warnings = append(warnings, fmt.Sprintf("--%s=%s: %v for this user", flag, path, err))
		}
	}
	if o.Starts(config.Store) {
		warnIfUnwritable("data", o.Data, true /* parents */)
	}
	if o.Starts(config.Proxy) {
		if o.AccessLog != config.Off && o.AccessLog != "-" {
			warnIfUnwritable("access-log", o.AccessLog, false /* parents */)
		}
		if len(o.ProxyCert) > 0 {
			_, err = tlscert.NewFiles(tlscert.New(), o.ProxyCert, slog.New(slog.DiscardHandler))
		}
	}
	for _, busy := range checkPorts(o, tryBind) {
		warnings = append(warnings, strings.ReplaceAll(busy.Error(), "\nhint: ", "; "))
	}
	account, lookupErr := user.Lookup(serviceUser)
	rootChecksService := lookupErr == nil && os.Geteuid() == 0 && o.Config == config.ServiceConfig
	if rootChecksService {
		if log := filepath.Clean(o.AccessLog); filepath.IsAbs(log) && !strings.HasPrefix(log, "/var/log/pingd/") {
			warnings = append(warnings, "--access-log="+log+": the service may write to /var/log/pingd/ only, unless its unit has ReadWritePaths="+filepath.Dir(log))
		}
		for _, file := range unreadableFor(account, filesReadAtStart(o)) {
			err = errors.Join(err, fmt.Errorf("%s: the service's user %s cannot read this file\nhint: chgrp %[2]s %[1]s && chmod g+r %[1]s   (and g+x for its directories)", file, serviceUser))
		}
	}
	return warnings, err
}

// filesReadAtStart returns the files that the process must be able to read. ServiceSecret is not
// among them, because systemd passes a copy of it.
func filesReadAtStart(o config.Options) []string {
	files := []string{o.Config, o.TLSCert, o.TLSKey, o.TLSCa, o.ErrorPages, o.MonitorSMTPFile}
	for _, text := range o.ProxyCert {
		if cert, key := tlscert.SplitKeyOption(text); !tlscert.IsSelfSigned(cert) {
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

// unreadableFor returns the files that a user cannot read. It runs a shell as that user to find
// out, because a file's mode alone is not conclusive.
func unreadableFor(account *user.User, files []string) []string {
	uid, err1 := strconv.ParseUint(account.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(account.Gid, 10, 32)
	ids, err3 := account.GroupIds()
	if errors.Join(err1, err2, err3) != nil {
		return nil
	}
	credential := &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	for _, id := range ids {
		if n, err := strconv.ParseUint(id, 10, 32); err == nil {
			credential.Groups = append(credential.Groups, uint32(n))
		}
	}
	const script = `for file; do [ -r "$file" ] || printf '%s\0' "$file"; done`
	cmd := exec.Command("/bin/sh", append([]string{"-c", script, "sh"}, files...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credential}
	out, err := cmd.Output()
	if err != nil {
		return nil
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })
}

// checkPorts returns an error for each address that cannot be bound. A port held by a running pingd
// is not an error, because it becomes free when that pingd restarts.
func checkPorts(o config.Options, tryBind func(addr string) error) (errs []error) {
	for _, l := range o.Listeners() {
		if _, socket := l.UnixPath(); socket {
			continue
		}
		err := tryBind(l.Addr)
		if errors.Is(err, syscall.EADDRINUSE) {
			busy := busyPort{Listener: l, err: err}
			addr := busy.address()
			if owner := findPortOwners("/proc", []netip.AddrPort{addr})[addr]; owner.name != "pingd" {
				errs = append(errs, inUseError(busy, owner))
			}
		} else if err != nil {
			errs = append(errs, listenError(l, err))
		}
	}
	return errs
}

// TryBind binds an address and releases it again. It does not listen, so no client can connect.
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

// checkWritable returns an error if path can be neither written nor created. If parents is true,
// missing parent directories may be created too.
func checkWritable(path string, parents bool) error {
	path = filepath.Clean(path)
	// Walk up to the nearest path that exists, but only by one level unless parents is set.
	for first := true; ; first = false {
		_, err := os.Stat(path)
		if !errors.Is(err, fs.ErrNotExist) || (!first && !parents) {
			break
		}
		path = filepath.Dir(path)
	}
	return unix.Access(path, unix.W_OK)
}
