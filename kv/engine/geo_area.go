package engine

import (
	"math"
	"slices"
)

// geoArea is the area of a search: a circle, a box that is aligned with north, or a polygon.
type geoArea struct {
	centre        geoPoint
	radius        float64 // in metres; for a polygon, the radius of a circle around it
	width, height float64 // of a box, in metres
	box           bool
	polygon       []geoPoint
}

// contains reports whether a point is in the area, and if so its distance from the centre.
func (a *geoArea) contains(p geoPoint) (distance float64, ok bool) {
	if a.polygon != nil {
		if !polygonContains(a.polygon, p) {
			return 0, false
		}
		return a.centre.distance(p), true
	}
	if !a.box {
		distance = a.centre.distance(p)
		return distance, distance <= a.radius
	}
	// corner is due north or south of the centre, and due east or west of p.
	corner := geoPoint{longitude: a.centre.longitude, latitude: p.latitude}
	if a.centre.distance(corner) > a.height/2 || p.distance(corner) > a.width/2 {
		return 0, false
	}
	return a.centre.distance(p), true
}

// bounds returns the south-western and north-eastern corners of a box around the area.
func (a *geoArea) bounds() (low, high geoPoint) {
	width, height := a.radius, a.radius
	if a.box {
		width, height = a.width/2, a.height/2
	}
	c := a.centre
	latitudeDelta := degrees(height / earthRadius)
	widest := c.latitude + latitudeDelta // where the degrees of longitude are shortest
	if c.latitude < 0 {
		widest = c.latitude - latitudeDelta
	}
	longitudeDelta := degrees(width / earthRadius / cosine(radians(widest)))
	low = geoPoint{longitude: c.longitude - longitudeDelta, latitude: c.latitude - latitudeDelta}
	high = geoPoint{longitude: c.longitude + longitudeDelta, latitude: c.latitude + latitudeDelta}
	return low, high
}

// gridSteps returns the precision of the finest grid in which a cell and its eight neighbours cover
// the area. A grid of n steps has 2^n columns and 2^n rows, and geoSteps is the finest grid. The
// estimate is the same as in Redis.
func (a *geoArea) gridSteps() int {
	const half = 20037726.37 // metres from the equator to the edge of the map
	reach := a.radius
	if a.box {
		// Half of the diagonal. The conversions prevent fused operations, which round differently
		// on some CPUs.
		reach = math.Sqrt(float64(a.width/2*(a.width/2)) + float64(a.height/2*(a.height/2)))
	}
	if reach == 0 {
		return geoSteps
	}
	steps := -1
	for ; reach < half; reach *= 2 {
		steps++
	}
	// Cells become narrower toward the poles, so a coarser grid is needed there.
	if latitude := math.Abs(a.centre.latitude); latitude > 80 {
		steps -= 2
	} else if latitude > 66 {
		steps--
	}
	return min(max(steps, 1), geoSteps)
}

// cells returns cells that cover the area, without overlap: the cell of the centre, and those of
// its eight neighbours into which the area reaches.
func (a *geoArea) cells() []geoCell {
	steps := a.gridSteps()
	low, high := a.bounds()
	c := cellOf(a.centre, steps, maxLatitude)
	if steps > 1 && !neighboursCover(c, low, high) {
		steps--
		c = cellOf(a.centre, steps, maxLatitude)
	}
	from, to := c.corners()
	var list []geoCell
	for _, m := range [][2]int{{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}} { // Redis's order
		columns, rows := m[0], m[1]
		outsideColumn := (columns < 0 && from.longitude < low.longitude) || (columns > 0 && to.longitude > high.longitude)
		outsideRow := (rows < 0 && from.latitude < low.latitude) || (rows > 0 && to.latitude > high.latitude)
		needless := steps >= 2 && (outsideColumn || outsideRow)
		next := c.neighbour(columns, rows)
		if needless || slices.Contains(list, next) {
			continue
		}
		list = append(list, next)
	}
	return list
}

// neighboursCover reports whether a cell and its neighbours cover the box from low to high.
func neighboursCover(c geoCell, low, high geoPoint) bool {
	_, north := c.neighbour(0, 1).corners()
	south, _ := c.neighbour(0, -1).corners()
	_, east := c.neighbour(1, 0).corners()
	west, _ := c.neighbour(-1, 0).corners()
	return north.latitude >= high.latitude && south.latitude <= low.latitude && east.longitude >= high.longitude && west.longitude <= low.longitude
}
