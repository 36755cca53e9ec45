package http2

import (
	"flag"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/net/http2/hpack"
	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases; a command-line flag overrides this
}

// TestEncoder: another implementation decodes the same headers, whatever the sizes of the table and
// the headers.
func TestEncoder(t *testing.T) {
	names := []string{"x-a", "x-b", "grpc-status", "x-a-name-that-is-longer-than-its-value"}
	for name := range staticFields {
		names = append(names, name)
	}
	slices.Sort(names)
	value := rapid.OneOf(
		rapid.SampledFrom([]string{"", "GET", "POST", "/", "/index.html", "http", "https", "200", "204", "206", "304", "400", "404", "500", "a", "b"}),
		rapid.StringMatching(`[ -~]{0,300}`), rapid.StringMatching(`[\x80-\xff]{0,40}`),
	)
	rapid.Check(t, func(t *rapid.T) {
		e := encoder{limit: 4096}
		d := hpack.NewDecoder(4096, nil)
		for range rapid.IntRange(1, 30).Draw(t, "blocks") {
			for range rapid.IntRange(0, 2).Draw(t, "resizes") {
				limit := rapid.SampledFrom([]int{0, 40, 200, 1000, 4096}).Draw(t, "limit")
				e.Resize(limit)
			}
			var want []headerField
			for range rapid.IntRange(1, 12).Draw(t, "fields") {
				f := headerField{Name: rapid.SampledFrom(names).Draw(t, "name"), Value: value.Draw(t, "value"), Sensitive: rapid.Bool().Draw(t, "secret")}
				own := []byte(f.Value) // the encoder must not keep it
				e.Add(f.Name, unsafe.String(unsafe.SliceData(own), len(own)), f.Sensitive)
				for i := range own {
					own[i] = '!'
				}
				want = append(want, f)
			}
			got, err := d.DecodeFull(e.block)
			e.Reset()
			for i := range got {
				// Literals that do not fit into the table count as secret too.
				got[i].Sensitive = got[i].Sensitive && want[min(i, len(want)-1)].Sensitive
			}
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("%v\ngot  %q\nwant %q", err, got, want)
			}
		}
	})
}

// TestEncoderRepeats: a repeated header takes one byte and no allocation.
func TestEncoderRepeats(t *testing.T) {
	e := encoder{limit: 4096}
	add := func() {
		e.Reset()
		e.Add(":status", "200", false)
		e.Add("server", "nginx", false)
		e.Add("content-type", "text/plain", false)
	}
	add()
	if n := testing.AllocsPerRun(100, add); len(e.block) != 3 || n != 0 {
		t.Errorf("%d bytes, %v allocations", len(e.block), n)
	}
}
