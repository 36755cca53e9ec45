package engine

import "math"

// A point is stored as a score in a sorted set. The earth is divided into a grid of 2^26 columns
// and 2^26 rows, and the score interleaves the bits of the point's column and row. Each cell of a
// coarser grid is therefore a contiguous range of scores.
//
// Products are explicitly converted to float64 before something is added to them. Otherwise Go may
// fuse the two operations on some CPUs, and replicas would store different numbers.

const (
	maxLongitude = 180
	maxLatitude  = 85.05112878 // the limit of the Web Mercator projection
	geoSteps     = 26          // bits of a column or row

	earthRadius = 6372797.560856 // metres
)

// geoPoint is a position in degrees.
type geoPoint struct{ longitude, latitude float64 }

// geoCell is a cell in a grid of 2^steps columns and 2^steps rows.
type geoCell struct {
	column, row uint32
	steps       int
}

// cellOf returns the cell that contains p, in a grid that covers latitudes up to the given limit.
func cellOf(p geoPoint, steps int, latitudeLimit float64) geoCell {
	size := float64(uint64(1) << steps)
	return geoCell{
		column: uint32((p.longitude + maxLongitude) / (2 * maxLongitude) * size),
		row:    uint32((p.latitude + latitudeLimit) / (2 * latitudeLimit) * size),
		steps:  steps,
	}
}

// bits returns the interleaved bits of the cell's row and column.
func (c geoCell) bits() uint64 { return spreadBits(c.row) | spreadBits(c.column)<<1 }

// scores returns the range of scores [from, to) of the points in the cell.
func (c geoCell) scores() (from, to float64) {
	shift := 2 * (geoSteps - c.steps)
	return float64(c.bits() << shift), float64((c.bits() + 1) << shift)
}

// corners returns the south-western and the north-eastern corner.
func (c geoCell) corners() (low, high geoPoint) {
	size := float64(uint64(1) << c.steps)
	at := func(n uint32, limit float64) (from, to float64) {
		return -limit + float64(float64(n)/size*(2*limit)), -limit + float64((float64(n)+1)/size*(2*limit))
	}
	low.longitude, high.longitude = at(c.column, maxLongitude)
	low.latitude, high.latitude = at(c.row, maxLatitude)
	return low, high
}

// neighbour returns the cell at the given offset. It wraps around at the edges of the grid.
func (c geoCell) neighbour(columns, rows int) geoCell {
	mask := uint32(1)<<c.steps - 1
	return geoCell{column: (c.column + uint32(columns)) & mask, row: (c.row + uint32(rows)) & mask, steps: c.steps}
}

// pointOf returns the centre of the cell that a score encodes.
func pointOf(score float64) geoPoint {
	bits := uint64(score)
	low, high := geoCell{column: gatherBits(bits >> 1), row: gatherBits(bits), steps: geoSteps}.corners()
	middle := func(a, b, limit float64) float64 { return min(max((a+b)/2, -limit), limit) }
	return geoPoint{middle(low.longitude, high.longitude, maxLongitude), middle(low.latitude, high.latitude, maxLatitude)}
}

// spreadBits inserts a zero before each bit of n.
func spreadBits(n uint32) uint64 {
	b := uint64(n)
	b = (b | b<<16) & 0x0000ffff0000ffff
	b = (b | b<<8) & 0x00ff00ff00ff00ff
	b = (b | b<<4) & 0x0f0f0f0f0f0f0f0f
	b = (b | b<<2) & 0x3333333333333333
	return (b | b<<1) & 0x5555555555555555
}

// gatherBits is the inverse of spreadBits: it keeps every second bit.
func gatherBits(b uint64) uint32 {
	b &= 0x5555555555555555
	b = (b | b>>1) & 0x3333333333333333
	b = (b | b>>2) & 0x0f0f0f0f0f0f0f0f
	b = (b | b>>4) & 0x00ff00ff00ff00ff
	b = (b | b>>8) & 0x0000ffff0000ffff
	return uint32(b | b>>16)
}

func radians(degrees float64) float64 { return float64(degrees * (math.Pi / 180)) }
func degrees(radians float64) float64 { return radians / (math.Pi / 180) }

// distance returns the great-circle distance between two points in metres, by the haversine
// formula.
func (p geoPoint) distance(q geoPoint) float64 {
	v := sine(radians(q.longitude-p.longitude) / 2)
	if v == 0 {
		return earthRadius * math.Abs(radians(q.latitude)-radians(p.latitude))
	}
	u := sine((radians(q.latitude) - radians(p.latitude)) / 2)
	a := float64(u*u) + float64(cosine(radians(p.latitude))*cosine(radians(q.latitude))*v*v)
	return 2 * earthRadius * arcSine(math.Sqrt(min(a, 1)))
}

// sine returns the sine of an angle in [-π, π], from its Taylor series. Unlike math.Sin, it gives
// the same result on every CPU.
func sine(x float64) float64 {
	if math.Abs(x) > math.Pi/2 {
		x = math.Copysign(math.Pi, x) - x
	}
	sum, term := x, x
	for n := 2.0; n < 30 && term != 0; n += 2 {
		term = -term * x * x / (n * (n + 1))
		sum += term
	}
	return sum
}

// cosine returns the cosine of an angle in [-π, π].
func cosine(x float64) float64 { return sine(math.Pi/2 - math.Abs(x)) }

// arcSine is the inverse of sine, for x in [0, 1].
func arcSine(x float64) float64 {
	if x > 0.5 { // the series converges slowly there
		return math.Pi/2 - 2*arcSine(math.Sqrt((1-x)/2))
	}
	sum, term := x, x
	for n := 1.0; n < 60 && term > 0; n += 2 {
		term = term * x * x * n * n / ((n + 1) * (n + 2))
		sum += term
	}
	return sum
}
