package http2

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"pingd/integration/testkit"
	"pingd/proxy/httpconv"
	"pingd/proxy/rawconn"
)

// listen starts a server, handle adapts a function that writes HTTP/1.1 text, and echo is such a
// function, which describes the request in its response. transport is Go's HTTP/2 client. Some tests
// write frames themselves, with frame(type, flags, stream, payload); get is the header block of a GET.

// TestServeGoClient: Go's client can send requests with and without bodies, and many at once.
func TestServeGoClient(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := listen(t, ServerConfig{Handle: handle(t, echo)})
		c := transport(t)
		resp, body := do(t, c, "GET", "http://"+addr+"/a?b=c;d", nil)
		if resp.ProtoMajor != 2 || resp.StatusCode != 200 || resp.Header.Get("X-From") != "echo" || resp.Header.Get("Connection") != "" {
			t.Errorf("%+v", resp)
		}
		wantContains(t, body, "GET "+addr+" /a?b=c;d 0 ")
		resp, body = do(t, c, "HEAD", "http://"+addr+"/", nil)
		if body != "" || resp.ContentLength <= 0 {
			t.Errorf("HEAD: %q, %d", body, resp.ContentLength)
		}
		_, body = do(t, c, "POST", "http://"+addr+"/", strings.NewReader("hello"))
		wantContains(t, body, " 5 ")
		_, body = do(t, c, "POST", "http://"+addr+"/", io.MultiReader(strings.NewReader(strings.Repeat("x", 3<<20))))
		wantContains(t, body, fmt.Sprintf(" %d ", 3<<20))
		var wg sync.WaitGroup
		for i := range 200 {
			wg.Go(func() {
				_, body := do(t, c, "GET", fmt.Sprintf("http://%s/%d", addr, i), nil)
				wantContains(t, body, fmt.Sprintf(" /%d ", i))
			})
		}
		wg.Wait()
	})
}

// TestLargeResponse: a chunked response that is larger than all windows arrives completely, with
// its trailers.
func TestLargeResponse(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const size = 5 << 20
		addr, _ := listen(t, ServerConfig{Handle: handle(t, func(w io.Writer, r *http.Request) error {
			fmt.Fprintf(w, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X-Sum\r\n\r\n")
			part := strings.Repeat("y", 10_000)
			for left := size; left > 0; left -= len(part) {
				part = part[:min(len(part), left)]
				if _, err := fmt.Fprintf(w, "%x\r\n%s\r\n", len(part), part); err != nil {
					return err
				}
			}
			_, err := fmt.Fprintf(w, "0\r\nX-Sum: 1\r\n\r\n")
			return err
		})})
		resp, body := do(t, transport(t), "GET", "http://"+addr+"/", nil)
		if len(body) != size || resp.Trailer.Get("X-Sum") != "1" {
			t.Errorf("%d bytes, trailers %v", len(body), resp.Trailer)
		}
	})
}

// TestTruncationIsVisible: a client notices that a response ended early.
func TestTruncationIsVisible(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for _, text := range []string{
			"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhello", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n",
			"HTTP/1.1 200 OK\r\n\r\nhello",
		} {
			addr, _ := listen(t, ServerConfig{Handle: handle(t, func(w io.Writer, r *http.Request) error {
				_, err := io.WriteString(w, text)
				return err
			})})
			resp, err := transport(t).Get("http://" + addr + "/")
			if err != nil {
				continue // an error before the headers is visible too
			}
			got, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err == nil {
				t.Errorf("%q: an incomplete response is accepted: %q", text, got)
			}
		}
	})
}

// TestInterim: 1xx responses are forwarded before the final one.
func TestInterim(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := listen(t, ServerConfig{Handle: handle(t, func(w io.Writer, r *http.Request) error {
			_, err := io.WriteString(w, "HTTP/1.1 103 Early\r\nLink: </a>\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n")
			return err
		})})
		if resp, _ := do(t, transport(t), "GET", "http://"+addr+"/", nil); resp.StatusCode != 204 {
			t.Error(resp.Status)
		}
	})
}

// TestEarlyResponse: a response before the end of the request reaches the client, and the
// stream is reset.
func TestEarlyResponse(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := listen(t, ServerConfig{Handle: func(c net.Conn) {
			_, _ = c.Read(make([]byte, 1<<10))
			_, _ = io.WriteString(c, "HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\n\r\nno\n")
		}})
		pr, pw := io.Pipe()
		go func() {
			for {
				if _, err := pw.Write(make([]byte, 10_000)); err != nil {
					return
				}
			}
		}()
		resp, body := do(t, transport(t), "POST", "http://"+addr+"/", pr)
		if resp.StatusCode != 413 || body != "no\n" {
			t.Errorf("%s %q", resp.Status, body)
		}
		_ = pr.CloseWithError(errors.New("over"))
	})
}

// TestGracefulStop: requests in progress are finished.
func TestGracefulStop(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		begun, finish := make(chan struct{}), make(chan struct{})
		addr, stop := listen(t, ServerConfig{Handle: handle(t, func(w io.Writer, r *http.Request) error {
			close(begun)
			<-finish
			return echo(w, r)
		})})
		got := make(chan string)
		go func() {
			_, body := do(t, transport(t), "GET", "http://"+addr+"/x", nil)
			got <- body
		}()
		<-begun
		stopped := make(chan struct{})
		go func() { stop(); close(stopped) }()
		synctest.Wait() // the server is stopping
		close(finish)
		wantContains(t, <-got, " /x ")
		<-stopped
	})
}

// TestCancelReachesTheHandler: the handler notices that the client has canceled its
// request.
func TestCancelReachesTheHandler(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		gone := make(chan struct{})
		addr, _ := listen(t, ServerConfig{Handle: func(c net.Conn) {
			c.(*stream).OnGone(func() { close(gone) })
			<-gone
			if _, err := c.Read(make([]byte, 1000)); err != nil {
				t.Error("data received before the reset is lost:", err)
			}
			if _, err := c.Read(make([]byte, 1000)); !errors.Is(err, errGone) {
				t.Error(err)
			}
			if _, err := io.WriteString(c, "HTTP/1.1 204 No Content\r\n\r\n"); !errors.Is(err, errGone) {
				t.Error(err)
			}
		}})
		pr, pw := io.Pipe()
		go func() { <-gone; _ = pw.Close() }()
		req, _ := http.NewRequestWithContext(testkit.Context(t), "POST", "http://"+addr+"/", pr)
		c := transport(t)
		c.Timeout = 200 * time.Millisecond
		if _, err := c.Do(req); err == nil {
			t.Error("the request got a response")
		}
		<-gone
	})
}

// TestSlowPreface: the timeout for the first request includes the preface, however slowly it
// arrives (CVE-2026-56853).
func TestSlowPreface(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, client) }()
		begin, ended := time.Now(), make(chan struct{})
		go func() {
			Serve(t.Context(), server, nil, ServerConfig{Handle: func(net.Conn) {}, FirstRequestTimeout: 5 * time.Second})
			close(ended)
		}()
		for i := 0; ; i++ {
			if _, err := client.Write([]byte{clientPreface[i]}); err != nil {
				break
			}
			time.Sleep(time.Second)
		}
		<-ended
		if took := time.Since(begin); took > 6*time.Second {
			t.Errorf("closed after %v", took)
		}
		_ = client.Close()
	})
}

// TestFirstRequestWhileStopping: a client that has just connected when the server stops sends its
// request, which it would not do after a GOAWAY.
func TestFirstRequestWhileStopping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, a := net.Pipe()
		b, server := net.Pipe()
		relay := func(to, from net.Conn) { _, _ = io.Copy(to, from); _, _ = to.Close(), from.Close() }
		go relay(a, b) // both ends write before they read
		go relay(b, a)
		ctx, stop := context.WithCancel(t.Context())
		stop()
		ended := make(chan struct{})
		go func() { defer close(ended); Serve(ctx, server, nil, ServerConfig{Handle: handle(t, echo)}) }()
		transport := &http.Transport{
			Protocols: new(http.Protocols),
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				time.Sleep(httpconv.ShutdownDelay / 5)
				return client, nil
			},
		}
		transport.Protocols.SetUnencryptedHTTP2(true)
		defer transport.CloseIdleConnections()
		if resp, err := transport.RoundTrip(httptest.NewRequest("GET", "http://h/", nil)); err != nil || resp.StatusCode != 200 {
			t.Error(resp, err)
		} else {
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
		<-ended
		_ = client.Close()
	})
}

// TestInvalidTrailersCount: with trailers that only the conversion to HTTP/1.1 rejects, a client
// can make the server reset a stream that is being served. Such resets count toward the limit
// (CVE-2025-8671).
func TestInvalidTrailersCount(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := listen(t, ServerConfig{Handle: func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }})
		c := testkit.Dial(t, addr)
		_ = c.SetDeadline(time.Now().Add(testkit.Patience))
		id := uint32(1)
		request := func() {
			begin := frame(frameHeaders, flagEndHeaders, id, headerBlock(":method=POST :scheme=http :path=/ :authority=a"))
			if _, err := c.Write(append(begin, frame(frameHeaders, endHeadersAndStream, id, headerBlock("Upper=x"))...)); err != nil {
				t.Fatal(err)
			}
			id += 2
		}
		if _, err := c.Write(prefaceAndSettings()); err != nil {
			t.Fatal(err)
		}
		request()
		resets := 0
		for fr := http2.NewFramer(io.Discard, c); ; {
			f, err := fr.ReadFrame()
			if err != nil {
				t.Fatalf("no GOAWAY after %d resets: %v", resets, err)
			}
			switch f := f.(type) {
			case *http2.RSTStreamFrame:
				if f.ErrCode != http2.ErrCodeRefusedStream { // handlers of others are still running
					resets++
				}
				request() // one at a time: a GOAWAY is lost if requests are still on their way when the server closes
			case *http2.GoAwayFrame:
				if f.ErrCode != http2.ErrCodeEnhanceYourCalm || resets > httpconv.ResetAllowance+1 {
					t.Errorf("%v after %d resets", f.ErrCode, resets)
				}
				return
			}
		}
	})
}

// TestHeaderBomb: large headers that a few bytes of HPACK expand to are not kept in memory while
// the client does not read its responses (CVE-2026-49975).
func TestHeaderBomb(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		held := make(chan int)
		addr, _ := listen(t, ServerConfig{Handle: func(c net.Conn) {
			st := c.(*stream)
			buf := make([]byte, 2*httpconv.MaxHeaderList)
			for st.Ready() {
				_, _ = c.Read(buf)
			}
			st.shared.mu.Lock()
			n := cap(st.in)
			st.shared.mu.Unlock()
			held <- n
		}})
		c := testkit.Dial(t, addr)
		var b bytes.Buffer
		e := hpack.NewEncoder(&b)
		for range 11 {
			must(e.WriteField(headerField{Name: "x", Value: strings.Repeat("y", 4000)}))
		}
		if b.Len() > 4100 {
			t.Fatalf("%d bytes for 44 KB", b.Len())
		}
		_, _ = c.Write(append(prefaceAndSettings(), frame(frameHeaders, endHeadersAndStream, 1, get+b.String())...))
		if n := <-held; n > maxKeptInput {
			t.Errorf("%d bytes are kept", n)
		}
	})
}

// TestSlowReaderGetsEverything: a client that reads slowly but steadily gets the complete response,
// because a write continues after its deadline.
func TestSlowReaderGetsEverything(t *testing.T) {
	body := strings.Repeat("0123456789", 4000)
	for name, text := range map[string]string{
		"length":  fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body),
		"chunked": fmt.Sprintf("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(body), body),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				ended := make(chan struct{})
				go func() {
					Serve(t.Context(), server, nil, ServerConfig{Handle: func(c net.Conn) {
						if err := rawconn.New(c).Write([]byte(text), time.Second); err != nil {
							t.Error(err)
						}
					}})
					close(ended)
				}()
				fr := http2.NewFramer(client, client)
				opened := make(chan struct{})
				go func() {
					defer close(opened)
					_, _ = client.Write(append(append([]byte(clientPreface), settingsFrame(setWindow, 1000)...), frame(frameHeaders, endHeadersAndStream, 1, get)...))
					for range len(body) / 1000 {
						time.Sleep(500 * time.Millisecond)
						_ = fr.WriteWindowUpdate(1, 1000)
					}
				}()
				var got strings.Builder
				for streamEnded := false; !streamEnded; {
					f, err := fr.ReadFrame()
					if err != nil {
						t.Fatal(err)
					}
					switch f := f.(type) {
					case *http2.DataFrame:
						got.Write(f.Data())
						streamEnded = f.StreamEnded()
					case *http2.RSTStreamFrame:
						t.Fatalf("%v after %d bytes", f.ErrCode, got.Len())
					}
				}
				if got.String() != body {
					t.Errorf("got %d bytes that differ from the body", got.Len())
				}
				go func() { _, _ = io.Copy(io.Discard, client) }()
				<-opened
				_ = client.Close()
				<-ended
			})
		})
	}
}

// TestManyResponsesOverASlowLink: a response that waits for other responses on its connection is
// not mistaken for a response to a stalled client.
func TestManyResponsesOverASlowLink(t *testing.T) {
	const streams, size = 50, 32 << 10
	text := fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", size, strings.Repeat("x", size))
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		ended := make(chan struct{})
		go func() {
			Serve(t.Context(), server, nil, ServerConfig{WriteTimeout: time.Second, Handle: func(c net.Conn) {
				if err := rawconn.New(c).Write([]byte(text), time.Second); err != nil {
					t.Error(err)
				}
			}})
			close(ended)
		}()
		go func() {
			hello := append([]byte(clientPreface), settingsFrame(setWindow, 1<<20)...)
			hello = append(hello, frame(frameWindowUpdate, 0, 0, u32(1<<30))...)
			for i := range uint32(streams) {
				hello = append(hello, frame(frameHeaders, endHeadersAndStream, 2*i+1, get)...)
			}
			_, _ = client.Write(hello)
		}()
		completed := 0
		for fr := http2.NewFramer(io.Discard, client); completed < streams; {
			f, err := fr.ReadFrame()
			if err != nil {
				t.Error(err)
				break
			}
			if d, ok := f.(*http2.DataFrame); ok {
				time.Sleep(100 * time.Millisecond)
				if d.StreamEnded() {
					completed++
				}
			}
			if _, ok := f.(*http2.RSTStreamFrame); ok {
				t.Errorf("reset after %d responses", completed)
				break
			}
		}
		_ = client.Close()
		<-ended
	})
}

// TestWindowOpensDuringWrite: a response is sent at once even if SETTINGS opened its window while
// its headers were being written.
func TestWindowOpensDuringWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		begin, ended := make(chan struct{}), make(chan struct{})
		go func() {
			Serve(t.Context(), server, nil, ServerConfig{Handle: func(c net.Conn) {
				<-begin
				_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nx")
			}})
			close(ended)
		}()
		go func() {
			_, _ = client.Write(append(append([]byte(clientPreface), settingsFrame(setWindow, 0)...), frame(frameHeaders, endHeadersAndStream, 1, get)...))
		}()
		fr := http2.NewFramer(client, client)
		readUntil := func(kind http2.FrameType, flags http2.Flags) {
			t.Helper()
			for {
				f, err := fr.ReadFrame()
				if err != nil {
					t.Fatal(err)
				}
				if h := f.Header(); h.Type == kind && h.Flags.Has(flags) {
					return
				}
			}
		}
		readUntil(http2.FrameSettings, http2.FlagSettingsAck)
		synctest.Wait() // the server reads again
		close(begin)
		synctest.Wait() // the server writes the headers, which the client does not read yet
		if _, err := client.Write(settingsFrame(setWindow, 100)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		start := time.Now()
		readUntil(http2.FrameData, http2.FlagDataEndStream)
		if took := time.Since(start); took > 0 {
			t.Errorf("it took %v", took)
		}
		_ = client.Close()
		<-ended
	})
}
