package compress

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// Parse fills in defaults and accepts codings separated by spaces or commas. The last map holds a
// part of the expected error for each invalid setting.
func TestParse(t *testing.T) {
	o, err := Parse("gzip")
	if err != nil || o.MinSize != 1024 || o.Level != 5 || o.Streams != 256 || len(o.Types) < 5 {
		t.Errorf("%+v, %v", o, err)
	}
	o, err = Parse(" gzip  streams=7 min=1  level=9 types=Text/HTML,application/* ")
	want := Options{Codings: []Coding{Gzip}, MinSize: 1, Level: 9, Streams: 7, Types: []string{"text/html", "application/*"}}
	if err != nil || !reflect.DeepEqual(o, want) {
		t.Errorf("%+v, %v", o, err)
	}
	for text, want := range map[string][]Coding{
		"br": {Brotli}, "zstd br gzip": {Zstd, Brotli, Gzip}, "BR,gzip min=5": {Brotli, Gzip}, "gzip, br": {Gzip, Brotli},
	} {
		if o, err := Parse(text); err != nil || !slices.Equal(o.Codings, want) {
			t.Errorf("%q: %v, %v", text, o.Codings, err)
		}
	}
	for text, rule := range map[string]string{
		"":                         "must be off, or a list of gzip",
		"min=5":                    "must be off, or a list of gzip",
		"deflate":                  "not gzip, br or zstd",
		"gzip,,br":                 "not gzip, br or zstd",
		"gzip br gzip":             "gzip is given twice",
		"br level=5":               "level= applies only to gzip",
		"gzip min":                 "not gzip, br or zstd",
		"gzip min=":                "min= is not a number",
		"gzip min=0":               "from 1 to",
		"gzip min=1K":              "from 1 to",
		"gzip level=0":             "from 1 to 9",
		"gzip level=10":            "from 1 to 9",
		"gzip streams=-1":          "from 1 to",
		"gzip streams=99999999999": "from 1 to",
		"gzip types=":              "not a media type",
		"gzip types=text":          "not a media type",
		"gzip types=*/*":           "not a media type",
		"gzip types=text/html,":    "not a media type",
		"gzip types=text/a/b":      "not a media type",
		"gzip speed=1":             "not an option; use min=",
		"gzip level=1 level=2":     "twice",
	} {
		if o, err := Parse(text); err == nil || !strings.Contains(err.Error(), rule) || o.Level != 0 {
			t.Errorf("%q: %+v, %v", text, o, err)
		}
	}
}

func TestNewRefusesLevels(t *testing.T) {
	if _, err := New(Options{Level: 99}); err == nil {
		t.Error("level 99 is accepted")
	}
}
