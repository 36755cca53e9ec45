package engine

import (
	"math"

	"pingd/kv/engine/value"
	"pingd/kv/spec"
)

// hasPolygonOption reports whether a call of GEOSEARCH contains the word BYPOLYGON, and therefore
// needs a newer log format version. A member of that name is a harmless false positive.
func hasPolygonOption(_ *spec.Command, args [][]byte) bool {
	for _, arg := range args[2:] {
		if isWord(arg, "BYPOLYGON") {
			return true
		}
	}
	return false
}

// parsePolygon parses the number of vertices and their positions from argument i on, and returns
// how many arguments it consumed. The search then measures distances in metres from the centroid of
// the vertices.
func (s *geoSearch) parsePolygon(c *Call, i int) (words int, ok bool) {
	n, ok := value.ParseInt(c.Args[i])
	if !ok {
		c.Fail("ERR invalid number of vertices")
		return 0, false
	}
	if n < 3 || n > int64(len(c.Args)-1-i)/2 {
		c.Fail("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices")
		return 0, false
	}
	s.polygon = make([]geoPoint, n)
	for j := range s.polygon {
		if s.polygon[j], ok = c.argPoint(i + 1 + 2*j); !ok {
			return 0, false
		}
	}
	s.centre = centroid(s.polygon)
	s.unit = 1 // metres
	// The search covers the circle that contains all vertices.
	for _, p := range s.polygon {
		s.radius = max(s.radius, s.centre.distance(p))
	}
	s.hasCentre, s.hasShape = true, true
	return int(1 + 2*n), true
}

// centroid averages points as vectors in space, and projects the result onto the earth's surface.
//
// Replicas must get the same result on every CPU. The function therefore uses this package's own
// sine, cosine and arcSine, and its float64 conversions keep the compiler from fusing a
// multiplication with an addition.
func centroid(places []geoPoint) geoPoint {
	var x, y, z float64
	for _, p := range places {
		longitude, latitude := radians(p.longitude), radians(p.latitude)
		x += float64(cosine(latitude) * cosine(longitude))
		y += float64(cosine(latitude) * sine(longitude))
		z += sine(latitude)
	}
	equatorial := math.Sqrt(float64(x*x) + float64(y*y)) // the length within the plane of the equator
	length := math.Sqrt(float64(equatorial*equatorial) + float64(z*z))
	if equatorial == 0 || length == 0 {
		return places[0]
	}
	longitude := arcSine(min(math.Abs(y)/equatorial, 1))
	if x < 0 {
		longitude = math.Pi - longitude
	}
	latitude := arcSine(min(math.Abs(z)/length, 1))
	return geoPoint{degrees(math.Copysign(longitude, y)), degrees(math.Copysign(latitude, z))}
}

// polygonContains reports whether a point is inside a polygon. That is so if a ray from the point
// to the east crosses an odd number of edges.
func polygonContains(polygon []geoPoint, p geoPoint) (in bool) {
	last := polygon[len(polygon)-1]
	for _, next := range polygon {
		if (next.latitude > p.latitude) != (last.latitude > p.latitude) { // the edge spans the point's latitude
			crossing := (last.longitude-next.longitude)*(p.latitude-next.latitude)/(last.latitude-next.latitude) + next.longitude
			if p.longitude < crossing {
				in = !in
			}
		}
		last = next
	}
	return in
}
