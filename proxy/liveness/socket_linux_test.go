package liveness

import (
	"testing"

	"golang.org/x/sys/unix"
)

// TestInterpretTCPInfo reads the state of an idle connection, changes the kernel's counters, and
// checks the next reading. Each row ends in three expectations: a packet has just arrived, the
// backend has accepted the connection, and something is unanswered. The Last_ fields are
// milliseconds ago.
func TestInterpretTCPInfo(t *testing.T) {
	// A connection that has carried a request and a response, half a second ago.
	kept := unix.TCPInfo{
		State: unix.BPF_TCP_ESTABLISHED, Segs_in: 3, Data_segs_in: 1, Bytes_acked: 80, Bytes_received: 120,
		Last_data_sent: 510, Last_ack_recv: 500, Last_data_recv: 500, Snd_wnd: 65535,
	}
	for _, tc := range []struct {
		name                         string
		change                       func(*unix.TCPInfo)
		packet, accepted, unanswered bool
	}{
		{"idle", func(*unix.TCPInfo) {}, false, true, false},
		{"data in flight", func(i *unix.TCPInfo) { i.Unacked, i.Last_data_sent = 1, 100 }, false, true, true},
		{"data refused for lack of memory", func(i *unix.TCPInfo) { i.Unacked = 1 }, false, true, false},
		{"keepalive sent", func(i *unix.TCPInfo) { i.Probes = 1 }, false, true, true},
		{"keepalive answered", func(i *unix.TCPInfo) { i.Segs_in, i.Last_ack_recv = 4, 0 }, true, true, false},
		{"one window probe ignored", func(i *unix.TCPInfo) { i.Notsent_bytes, i.Probes = 9, 1 }, false, true, false},
		{"two window probes ignored", func(i *unix.TCPInfo) { i.Notsent_bytes, i.Probes = 9, 2 }, false, true, true},
		{"FIN retransmitted", func(i *unix.TCPInfo) { i.State, i.Unacked, i.Retransmits = unix.BPF_TCP_FIN_WAIT1, 1, 1 }, false, true, true},
		{"new data", func(i *unix.TCPInfo) { i.Segs_in, i.Data_segs_in, i.Bytes_received, i.Last_data_recv = 4, 2, 130, 0 }, true, true, false},
		{"the peer retransmits", func(i *unix.TCPInfo) {
			i.Segs_in, i.Data_segs_in, i.Last_ack_recv, i.Unacked = 4, 2, 0, 1
		}, false, true, true},
		{"only a handshake", func(i *unix.TCPInfo) {
			i.Bytes_acked, i.Bytes_received, i.Unacked, i.Last_data_sent = 1, 0, 1, 100
		}, false, false, true},
		{"a handshake and a keepalive", func(i *unix.TCPInfo) {
			i.Bytes_acked, i.Bytes_received, i.Last_data_recv = 1, 0, 1500
		}, false, true, false},
	} {
		var s kernelSocket
		s.interpret(&kept)
		info := kept
		tc.change(&info)
		for range 2 { // a second reading without new packets has the same result
			got := s.interpret(&info)
			if got.phase != established || (got.sincePacket == 0) != tc.packet || got.accepted != tc.accepted || got.unanswered != tc.unanswered {
				t.Errorf("%s: %+v", tc.name, got)
			}
		}
	}
}
