package migrate

import (
	"bytes"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"pingd/integration/testkit"
)

// The first table has the URL forms that Redis client libraries accept. The second has invalid
// URLs, each with a part of its error.
func TestParseSource(t *testing.T) {
	for text, want := range map[string]source{
		"redis://old":                       {hosts: []string{"old:6379"}},
		"old:7000":                          {hosts: []string{"old:7000"}},
		"REDIS://:p:w@d/x#@old:1/0":         {hosts: []string{"old:1"}, password: "p:w@d/x#"},
		"rediss://u:p%40s@[::1]:7000":       {hosts: []string{"[::1]:7000"}, user: "u", password: "p@s", tls: true},
		"redis://secret@::1":                {hosts: []string{"[::1]:6379"}, password: "secret"},
		"redis+sentinel://s1,s2:7/mymaster": {hosts: []string{"s1:26379", "s2:7"}, master: "mymaster"},
		"redis-sentinel://pw@s1/0#mymaster": {hosts: []string{"s1:26379"}, master: "mymaster", password: "pw"},
		"sentinel://s1;s2/?master_name=m":   {hosts: []string{"s1:26379", "s2:26379"}, master: "m"},
	} {
		if got, err := parseSource(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v, want %+v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"http://old": "redis://", "redis://": "no host", "redis://old/3": "leave out /3", "redis://a,b": "several hosts",
		"redis+sentinel://s1": "name of the master", "redis://old/name": "not a database number",
	} {
		if _, err := parseSource(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// markReader returns a snapshot without the 40-byte mark that ends it, even if the mark arrives in
// pieces or the snapshot resembles the mark.
func TestMarkReader(t *testing.T) {
	mark := strings.Repeat("m", 39) + "n"
	for _, size := range []int{0, 1, 39, 40, 41, 200_000} {
		body := strings.Repeat("m", size)
		for name, r := range map[string]io.Reader{
			"whole": strings.NewReader(body + mark), "halves": iotest.HalfReader(strings.NewReader(body + mark)),
			"bytes": iotest.OneByteReader(strings.NewReader(body[:min(size, 100)] + mark)),
		} {
			want := body
			if name == "bytes" {
				want = body[:min(size, 100)]
			}
			if got, err := io.ReadAll(&markReader{source: r, mark: []byte(mark)}); err != nil || string(got) != want {
				t.Errorf("%s, %d bytes: got %d, %v", name, size, len(got), err)
			}
		}
		if _, err := io.ReadAll(&markReader{source: strings.NewReader(body + mark[:39]), mark: []byte(mark)}); err != io.ErrUnexpectedEOF {
			t.Errorf("without a mark: %v", err)
		}
	}
}

// A spool returns exactly the bytes that another goroutine writes to it.
func TestSpool(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s, err := newSpool(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer s.file.Close()
		var want bytes.Buffer
		go func() {
			for i := range 500 {
				_, _ = s.Write(bytes.Repeat([]byte{byte(i)}, i))
			}
			s.closeWithError(io.EOF)
		}()
		for i := range 500 {
			want.Write(bytes.Repeat([]byte{byte(i)}, i))
		}
		if got, err := io.ReadAll(s); err != nil || !bytes.Equal(got, want.Bytes()) {
			t.Errorf("%d bytes of %d, %v", len(got), want.Len(), err)
		}
	})
}
