package liveness

import (
	"errors"
	"net/netip"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// kernelSocket implements socket on Linux. Only one goroutine at a time may read its state.
type kernelSocket struct {
	raw RawSocket
	// counted holds the counters at the previous reading.
	counted segmentCounters
	// onlyDuplicates is set if the last packets were retransmissions of data that had arrived before.
	// They show that the peer does not receive acknowledgements, so they are no sign of life.
	onlyDuplicates bool
}

type segmentCounters struct {
	segments, dataSegments uint32 // received
	bytes                  uint64 // received or acknowledged, without duplicates
}

func newSocket(raw RawSocket) socket { return &kernelSocket{raw: raw} }

func (s *kernelSocket) isClosed() bool { return s.raw.Control(func(uintptr) {}) != nil }

func (s *kernelSocket) state() (state socketState) {
	_ = s.raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			state = s.interpret(info)
		}
	})
	return state
}

// interpret turns a reading of TCP_INFO into a socketState.
func (s *kernelSocket) interpret(info *unix.TCPInfo) socketState {
	before := s.counted
	s.counted = segmentCounters{segments: info.Segs_in, dataSegments: info.Data_segs_in, bytes: info.Bytes_received + info.Bytes_acked}
	if arrived := s.counted.segments - before.segments; arrived > 0 {
		s.onlyDuplicates = s.counted.dataSegments-before.dataSegments == arrived && s.counted.bytes == before.bytes
	}

	state := socketState{
		sincePacket: time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond,
		sinceData:   time.Duration(info.Last_data_recv) * time.Millisecond,
		roundTrip:   time.Duration(info.Rtt) * time.Microsecond,
		sending:     info.Unacked > 0 || info.Notsent_bytes > 0,
	}
	switch info.State {
	case unix.BPF_TCP_SYN_SENT:
		return socketState{phase: connecting}
	case unix.BPF_TCP_ESTABLISHED, unix.BPF_TCP_FIN_WAIT1, unix.BPF_TCP_FIN_WAIT2:
		state.phase = established
	case unix.BPF_TCP_CLOSE_WAIT:
		state.phase = finished
	default:
		return socketState{}
	}

	// The SYN counts as one acknowledged byte. Last_data_recv starts at the handshake, so a much
	// later acknowledgement is the reply to a keepalive probe. The Last_ fields are milliseconds ago.
	answeredKeepAlive := info.Last_data_recv > info.Last_ack_recv+500
	state.accepted = info.Bytes_acked > 1 || info.Bytes_received > 0 || answeredKeepAlive
	if info.Bytes_received == 0 {
		state.sinceData = never
	}
	if s.onlyDuplicates {
		state.sincePacket, state.sinceData = never, never
	}

	switch {
	case info.Unacked > 0:
		// A peer whose buffers are full drops data but still replies to it, and the next
		// retransmission may be far off. That does not count as unanswered.
		lostFIN := info.State == unix.BPF_TCP_FIN_WAIT1 && info.Retransmits > 0 && info.Snd_wnd > 0
		state.unanswered = info.Last_data_sent < info.Last_ack_recv || s.onlyDuplicates || lostFIN
	case info.Notsent_bytes > 0:
		// The peer's window is closed. Linux replies to window probes at most twice a second
		// (tcp_invalid_ratelimit), so a single one may stay unanswered.
		state.unanswered = info.Probes > 1
	default:
		state.unanswered = info.Probes > 0
	}
	return state
}

func (s *kernelSocket) setKeepAlive(urgent bool) {
	idleSeconds, count := 60, 4
	if urgent {
		// Setting the idle time restarts the timer, so each call sends a probe. The kernel must not
		// give up after a few of them.
		idleSeconds, count = 1, 127 // the largest count that Linux allows
	}
	_ = s.raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPCNT, count)
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, idleSeconds)
	})
}

// reset connects the socket to AF_UNSPEC. Linux then sends a reset, fails reads and writes with
// ECONNRESET and wakes pollers, but keeps the descriptor for its user to close. Unlike after
// shutdown, a truncated response cannot be mistaken for a complete one. A socket with unread data
// is left alone, because the reset would discard that data.
func (s *kernelSocket) reset() {
	_ = s.raw.Control(func(fd uintptr) {
		if unread, err := unix.IoctlGetInt(int(fd), unix.SIOCINQ); err == nil && unread > 0 {
			return
		}
		nowhere := unix.RawSockaddr{Family: unix.AF_UNSPEC}
		_, _, _ = unix.Syscall(unix.SYS_CONNECT, fd, uintptr(unsafe.Pointer(&nowhere)), unsafe.Sizeof(nowhere))
	})
}

// kernelProbe is a non-blocking socket.
type kernelProbe struct {
	fd     int
	failed bool // the connection failed with an error that did not come from the peer
}

// startProbe starts a non-blocking connection to addr. It returns nil if that fails for a local
// reason.
var startProbe probeFunc = func(addr netip.AddrPort) probe {
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: int(addr.Port()), Addr: addr.Addr().As16()})
	if addr.Addr().Is4() {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Port: int(addr.Port()), Addr: addr.Addr().As4()}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	// Closing with a reset leaves nothing in TIME_WAIT, and most servers do not log it.
	_ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	switch err := unix.Connect(fd, to); {
	case err == nil, errors.Is(err, unix.EINPROGRESS):
		return &kernelProbe{fd: fd}
	case errors.Is(err, unix.ENETUNREACH), errors.Is(err, unix.EHOSTUNREACH):
		return &kernelProbe{fd: fd, failed: true}
	}
	_ = unix.Close(fd)
	return nil
}

func (p *kernelProbe) result() probeResult {
	info, err := unix.GetsockoptTCPInfo(p.fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || p.failed {
		return noReply
	}
	switch info.State {
	case unix.BPF_TCP_SYN_SENT:
		return noReply
	case unix.BPF_TCP_ESTABLISHED, unix.BPF_TCP_FIN_WAIT1:
		return kernelReplied
	case unix.BPF_TCP_FIN_WAIT2:
		return kernelAcknowledgedEnd
	}
	errno, _ := unix.GetsockoptInt(p.fd, unix.SOL_SOCKET, unix.SO_ERROR)
	switch unix.Errno(errno) {
	case 0, unix.ECONNREFUSED, unix.ECONNRESET, unix.EPIPE:
		return peerClosed
	}
	p.failed = true
	return noReply
}

func (p *kernelProbe) closeWrite() { _ = unix.Shutdown(p.fd, unix.SHUT_WR) }

func (p *kernelProbe) close() { _ = unix.Close(p.fd) }
