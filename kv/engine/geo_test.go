package engine

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

// geoTemplates are GEO commands for the tests that run random commands, such as the comparison with
// Redis. Commands are separated by | or a newline, and some are invalid on purpose. The words in
// braces are placeholders for arguments.
var geoTemplates = strings.Split(strings.TrimSpace(`
GEOADD {key} {place} {member}|GEOADD {key} {place} {member}|GEOADD {key} {place} {member} {place} {member}|GEOADD {key} NX {place} {member}|GEOADD {key} XX CH {place} {member}|GEOADD {key} NX XX {place} {member}|GEOADD {key} {place}|GEOADD {key} CH NX|GEOADD {key} {place} {member} 1
GEOPOS {key} {member} {member}|GEOHASH {key} {member} {member}|GEODIST {key} {member} {member}|GEODIST {key} {member} {member} {unit}|GEODIST {key} {member} {member} km km|GEOPOS {key}
GEORADIUS {key} {place} {length} {unit} ASC|GEORADIUS {key} {place} {length} {unit} {with} ASC|GEORADIUS {key} {place} {length} {unit} COUNT {n} {with}|GEORADIUS {key} {place} {length} {unit} DESC {with}|GEORADIUS {key} {place} {length} {unit} STORE out|GEORADIUS {key} {place} {length} {unit} STOREDIST out|GEORADIUS {key} {place} {length} {unit} {with} STORE out|GEORADIUS_RO {key} {place} {length} {unit} STORE out|GEORADIUS {key} {place} {length} {unit} ANY
GEORADIUSBYMEMBER {key} {member} {length} {unit} ASC {with}|GEORADIUSBYMEMBER_RO {key} {member} {length} {unit} DESC|GEORADIUSBYMEMBER {key} {member} {length} {unit} COUNT {n} STORE out|GEORADIUSBYMEMBER {key} {member} {length} {unit} foo
GEOSEARCH {key} FROMLONLAT {place} BYRADIUS {length} {unit} ASC {with}|GEOSEARCH {key} FROMMEMBER {member} BYBOX {length} {length} {unit} ASC {with}|GEOSEARCH {key} FROMLONLAT {place} BYBOX {length} {length} {unit} DESC COUNT {n}|GEOSEARCH {key} FROMLONLAT {place} FROMMEMBER {member} ASC|GEOSEARCH {key} BYRADIUS {length} {unit} ASC COUNT 1|GEOSEARCH {key} FROMLONLAT {place} ASC COUNT 1|GEOSEARCH {key} FROMLONLAT {place} BYRADIUS 1 m BYBOX 1 1 m|GEOSEARCH {key} FROMLONLAT {place} BYRADIUS {length} {unit} ANY
GEOSEARCHSTORE out {key} FROMLONLAT {place} BYRADIUS {length} {unit}|GEOSEARCHSTORE out {key} FROMMEMBER {member} BYBOX {length} {length} {unit} STOREDIST|GEOSEARCHSTORE out {key} FROMMEMBER {member} BYBOX {length} {length} {unit} {with}|GEOSEARCHSTORE out {key} FROMMEMBER {member} BYRADIUS {length} {unit} COUNT {n} ASC
ZRANGE out 0 -1|ZCARD out|ZRANGE {key} 0 -1 WITHSCORES|DEL {key}|SET {key} text|ZREM {key} {member}
`), "\n")

func (g generator) geoCommand() []string { return g.geoCommandFrom(geoTemplates) }

// geoCommandFrom picks one of the templates and replaces its placeholders with random arguments.
func (g generator) geoCommandFrom(templates []string) []string {
	var all []string
	for _, w := range strings.Fields(g.pick(strings.Split(g.pick(templates...), "|")...)) {
		switch w {
		case "{key}":
			w = g.pick("p1", "p2", "p2", "p3", "p3", "p3")
		case "{place}":
			x, y := g.Float64()*360-180, g.Float64()*170-85
			if g.Intn(2) == 0 { // close to each other
				x, y = 13+g.Float64(), 52+g.Float64()
			}
			if g.Intn(50) == 0 {
				x *= 5 // often out of range
			}
			all = append(all, fmt.Sprintf("%.6f", x))
			w = fmt.Sprintf("%.6f", y)
			if g.Intn(100) == 0 {
				w = "x"
			}
		case "{near}": // Valkey misses places in polygons that reach around half of the earth
			all = append(all, fmt.Sprintf("%.6f", 8+10*g.Float64()))
			w = fmt.Sprintf("%.6f", 48+8*g.Float64())
		case "{member}":
			w = fmt.Sprint("m", g.Intn(30))
		case "{length}":
			w = fmt.Sprintf("%.3f", math.Exp(g.Float64()*17))
			if g.Intn(20) == 0 {
				w = g.pick("0", "-1", "x")
			}
		case "{unit}":
			w = g.pick("m", "km", "KM", "ft", "mi", "m", "km", "m", "km", "yd")
		case "{n}":
			w = g.pick("1", "2", "3", "10", "0", "-1", "x")
		case "{with}":
			all = append(all, strings.Fields(g.pick("WITHDIST", "WITHCOORD", "WITHHASH", "WITHDIST WITHCOORD WITHHASH"))...)
			continue
		}
		all = append(all, w)
	}
	return all
}

// The results must match the standard library, except in the last digits.
func TestSineAndArcSine(t *testing.T) {
	for x := -math.Pi; x <= math.Pi; x += 0.0007 {
		if got := sine(x); math.Abs(got-math.Sin(x)) > 1e-15 {
			t.Fatalf("sine of %v is %v, want %v", x, got, math.Sin(x))
		}
		if y := math.Abs(x / math.Pi); math.Abs(arcSine(y)-math.Asin(y)) > 1e-15 {
			t.Fatalf("arc sine of %v is %v, want %v", y, arcSine(y), math.Asin(y))
		}
	}
}
