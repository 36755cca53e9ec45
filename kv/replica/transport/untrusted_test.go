package transport

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// Connections that never finish their handshakes do not lock nodes out. The bus allows
// maxHandshakes at a time, and closes older connections to make room.
//
// In these tests, startBus(t, identity, secret) runs a bus that responds to a request of kind 1
// with the sender's name, a colon and the payload.
func TestUnauthenticatedConnectionsAreReplaced(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		_, addr := startBus(t, Identity{Cluster: "c", Name: "n1", Instance: "i"}, "secret", func(c *Config) { c.HandshakeTimeout = time.Minute })
		var first net.Conn
		for i := range 2 * maxHandshakes {
			c := testkit.Dial(t, addr)
			if i == 0 {
				first = c
			}
			if i%2 == 0 {
				_, _ = c.Write([]byte(magic))
			}
		}
		b, _ := startBus(t, Identity{Cluster: "c", Name: "n2", Instance: "j"}, "secret")
		cl, err := b.Connect(testkit.Context(t), addr, Forward)
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		_ = first.SetDeadline(time.Now().Add(testTimeout))
		if n, err := io.Copy(io.Discard, first); n != 0 || (err != nil && !strings.Contains(err.Error(), "reset")) {
			t.Errorf("the first connection got %d bytes, %v", n, err)
		}
		if got, err := cl.Call(testkit.Context(t), 1, []byte("x")); string(got) != "n2:x" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// A peer that knows the secret sends Raft lengths whose bytes never arrive, or endlessly nested
// values. That must allocate little memory, and other nodes must still be served.
func TestFalseLengthsInRaftRequests(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b, addr := startBus(t, Identity{Cluster: "c", Name: "n1", Instance: "i"}, "secret")
		tr := raft.NewNetworkTransport(b.newRaftStream(addr, 0, &testRaft{}), 3, time.Second, io.Discard)
		defer tr.Close()
		responderDone := make(chan struct{})
		defer func() { <-responderDone }()
		ended := make(chan struct{})
		defer close(ended)
		go func() {
			defer close(responderDone)
			for {
				select {
				case rpc := <-tr.Consumer():
					rpc.Respond(nil, raft.ErrRaftShutdown)
				case <-ended:
					return
				}
			}
		}()
		peer, _ := startBus(t, Identity{Cluster: "c", Name: "n2", Instance: "j"}, "secret")
		for name, text := range falseLengths() {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			c, _, err := peer.Dial(testkit.Context(t), addr, Raft)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			_ = c.SetDeadline(time.Now().Add(testTimeout))
			_, _ = c.Write(append(text, strings.Repeat("x", 1000)...))
			_ = testkit.CloseWrite(c.(*trackedConn).Conn)
			_, err = io.Copy(io.Discard, c)
			if ne, ok := err.(net.Error); ok && ne.Timeout() {
				t.Errorf("%s: the connection was not closed", name)
			}
			c.Close()
			runtime.ReadMemStats(&after)
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 16<<20 { // 4 GiB are announced
				t.Errorf("%s: %d bytes of memory", name, allocated)
			}
		}
	})
}

// falseLengths returns beginnings of Raft's requests: one byte for the kind of request, and then
// msgpack. There, 0x81 begins a map of one field, 0x91 an array of one element and 0xa0|n a string
// of n bytes. 0xdf, 0xdd, 0xdb and 0xc6 begin a map, an array, a string and binary data with a
// 32-bit length.
func falseLengths() map[string][]byte {
	field := func(name string) []byte { return append([]byte{0x81, 0xa0 | byte(len(name))}, name...) }
	huge := func(kind byte) []byte { return binary.BigEndian.AppendUint32([]byte{kind}, 0xfffffff0) }
	cases := map[string][]byte{}
	for rpc, name := range []string{"append entries", "vote", "install snapshot", "timeout now", "pre-vote", "none"} {
		for what, body := range map[string][]byte{
			"map":       huge(0xdf),
			"array":     huge(0xdd),
			"name":      append([]byte{0x81}, huge(0xdb)...),
			"leader":    append(field("Leader"), huge(0xc6)...),
			"candidate": append(field("Candidate"), huge(0xdb)...),
			"unknown":   append(field("Whatever"), huge(0xdd)...),
			"nested":    append(field("Whatever"), bytes.Repeat([]byte{0x91}, 1<<20)...),
			"entries":   append(field("Entries"), huge(0xdd)...),
			"entry":     append(append(append(field("Entries"), 0x91), field("Data")...), huge(0xc6)...),
		} {
			cases[name+": "+what] = append([]byte{byte(rpc)}, body...)
		}
	}
	return cases
}

// scriptedConn is a connection whose other side sends fixed bytes and reads nothing.
type scriptedConn struct {
	net.Conn
	in   io.Reader
	read int
}

func (s *scriptedConn) Read(p []byte) (int, error) {
	n, err := s.in.Read(p)
	s.read += n
	return n, err
}
func (s *scriptedConn) Write(p []byte) (int, error)     { return len(p), nil }
func (s *scriptedConn) SetDeadline(time.Time) error     { return nil }
func (s *scriptedConn) Close() error                    { return nil }
func (s *scriptedConn) RemoteAddr() net.Addr            { return &net.TCPAddr{} }
func (s *scriptedConn) SetReadDeadline(time.Time) error { return nil }

// maxHelloLen is how many bytes a peer may send before it is authenticated: the fixed start of its
// first message (the hello), the three fields of its identity with a length byte each, a nonce and
// a proof.
const maxHelloLen = helloMinimum + 3*(1+maxField) + nonceLen + sha256.Size

// FuzzHandshake: no input passes a handshake without the secret, and no more bytes are
// read than a handshake has.
func FuzzHandshake(f *testing.F) {
	hello := append([]byte(magic), version, byte(Control))
	hello = appendRandom(appendIdentity(hello, Identity{Cluster: "c", Name: "n", Instance: strings.Repeat("i", maxField)}), nonceLen)
	f.Add(hello)
	f.Add(append(hello, make([]byte, sha256.Size)...))
	f.Add([]byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"))
	f.Add([]byte(magic))
	f.Add([]byte("*1\r\n$4\r\nPING\r\n"))
	self := Identity{Cluster: "c", Name: "n1", Instance: "x"}
	f.Fuzz(func(t *testing.T, b []byte) {
		c := &scriptedConn{in: bytes.NewReader(b)}
		_, _, err := acceptHandshake(c, []string{"secret"}, self, time.Time{}, func(Identity, Purpose) byte {
			t.Error("accepted without the secret")
			return statusOK
		})
		if err == nil || c.read > maxHelloLen {
			t.Errorf("%d bytes read, %v", c.read, err)
		}
		c = &scriptedConn{in: bytes.NewReader(b)}
		// Now the input plays the listener, which also sends two status bytes.
		if _, err := dialHandshake(c, "secret", []string{"secret"}, self, Raft, time.Time{}); err == nil || c.read > maxHelloLen+2 {
			t.Errorf("dialing: %d bytes read, %v", c.read, err)
		}
	})
}

// FuzzFrame: a frame is read as it was written, or refused.
func FuzzFrame(f *testing.F) {
	f.Add([]byte("payload"), uint64(1), byte(2))
	f.Add(appendFrameHeader(nil, 5, 9, 1), uint64(1<<63), byte(255))
	f.Add(appendFrameHeader(nil, 0xffffffff, 9, 1), uint64(0), byte(0))
	f.Fuzz(func(t *testing.T, b []byte, number uint64, kind byte) {
		const limit = 1 << 16
		if _, _, payload, err := readFrame(bytes.NewReader(b), limit); err == nil && len(payload) > len(b) {
			t.Errorf("%d bytes of %d", len(payload), len(b))
		}
		n, k, payload, err := readFrame(io.MultiReader(bytes.NewReader(appendFrameHeader(nil, len(b), number, kind)), bytes.NewReader(b)), limit)
		if (err == nil) != (len(b) <= limit) {
			t.Fatal(err)
		}
		if err == nil && (n != number || k != kind || !bytes.Equal(payload, b)) {
			t.Errorf("%d %d %q", n, k, payload)
		}
	})
}

// A dialer that knows neither the secret nor the cluster's ID gets no proof with which to test
// guesses. Older nodes, whose hello has no proof, can still connect if they are members or if the
// secret is too long to guess.
func TestListenerProvesNothingToStrangers(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		long := strings.Repeat("0123", safeSecretLength/4)
		for _, c := range []struct {
			name, secret, cluster string
			proof                 bool
		}{
			{"stranger", "secret", "", false},
			{"member of another cluster", "secret", "d", false},
			{"member", "secret", "c", true},
			{"joins with a long secret", long, "", true},
		} {
			_, addr := startBus(t, Identity{Cluster: "c", Name: "n", Instance: "i"}, c.secret)
			conn := testkit.Dial(t, addr)
			_ = conn.SetDeadline(time.Now().Add(testTimeout))
			hello := append([]byte(magic), version, byte(Control))
			hello = appendRandom(appendIdentity(hello, Identity{Cluster: c.cluster, Name: "x", Instance: "y"}), nonceLen)
			_, _ = conn.Write(hello)
			_ = testkit.CloseWrite(conn)
			got, _ := io.ReadAll(conn)
			if want := []byte{statusUnproven}; !c.proof && !bytes.Equal(got, want) {
				t.Errorf("%s got %d bytes: %x", c.name, len(got), got)
			}
			// A complete response is a status byte, the listener's identity ("c", "n" and "i", each
			// after a length byte), a nonce and the proof.
			if want := 1 + 3 + len("cni") + nonceLen + sha256.Size; c.proof && len(got) != want {
				t.Errorf("%s got %d bytes, want %d with a proof", c.name, len(got), want)
			}
		}
	})
}

// While the secret is being rotated, any two nodes that share one of their secrets can connect.
func TestNodesShareOneOfSeveralSecrets(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		steps := [][]string{{"old"}, {"old", "new"}, {"new", "old"}, {"new"}}
		for _, cluster := range []string{"c", ""} { // a member, and a node that joins
			for i, mine := range steps {
				for k, theirs := range steps {
					several := func(secrets []string) func(*Config) { return func(c *Config) { c.Secrets = secrets } }
					b, _ := startBus(t, Identity{Cluster: cluster, Name: "one", Instance: "1"}, "", several(mine))
					_, addr := startBus(t, Identity{Cluster: "c", Name: "two", Instance: "2"}, "", several(theirs))
					c, _, err := b.Dial(testkit.Context(t), addr, Control)
					disjoint := (i == 0 && k == 3) || (i == 3 && k == 0) // only "old" and only "new"
					if (err != nil) != disjoint {
						t.Errorf("%q dials %q: %v", mine, theirs, err)
					}
					if err == nil {
						_ = c.Close()
					}
				}
			}
		}
	})
}
