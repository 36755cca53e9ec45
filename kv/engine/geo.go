package engine

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pingd/kv/engine/value"
	"pingd/kv/resp"
)

// geoCommands store positions as the scores of a sorted set. cellOf finds the cell of a grid that
// contains a position, the bits of that cell are the score, and pointOf converts a score back. A
// search reads the score ranges of the cells that cover its area, and tests each member in them.
var geoCommands = commandFuncs{
	"geoadd":               cmdGeoAdd,
	"geodist":              cmdGeoDist,
	"geohash":              cmdGeoHash,
	"geopos":               cmdGeoPos,
	"georadius":            cmdGeoRadius,
	"georadius_ro":         cmdGeoRadius,
	"georadiusbymember":    cmdGeoRadiusByMember,
	"georadiusbymember_ro": cmdGeoRadiusByMember,
	"geosearch":            func(c *Call) { searchGeo(c, 1 /* keyIndex */) },
	"geosearchstore":       func(c *Call) { searchGeo(c, 2 /* keyIndex */) },
}

// argPoint parses arguments i and i+1 as longitude and latitude.
func (c *Call) argPoint(i int) (p geoPoint, ok bool) {
	if p.longitude, ok = parseScore(c.Args[i]); ok {
		p.latitude, ok = parseScore(c.Args[i+1])
	}
	if !ok {
		c.Fail(msgNotFloat)
		return p, false
	}
	if max(p.longitude, -p.longitude) > maxLongitude || max(p.latitude, -p.latitude) > maxLatitude {
		c.Fail(fmt.Sprintf("ERR invalid longitude,latitude pair %f,%f", p.longitude, p.latitude))
		return p, false
	}
	return p, true
}

// argUnit parses argument i as a unit of length, and returns the length of the unit in metres.
func (c *Call) argUnit(i int) (metres float64, ok bool) {
	metres, ok = map[string]float64{"m": 1, "km": 1000, "ft": 0.3048, "mi": 1609.34}[strings.ToLower(string(c.Args[i]))]
	if !ok {
		c.Fail("ERR unsupported unit provided. please use M, KM, FT, MI")
	}
	return metres, ok
}

// cmdGeoAdd implements GEOADD key [NX|XX] [CH] longitude latitude member [...].
func cmdGeoAdd(c *Call) {
	var o zaddOptions
	i := 2
	for ; i < len(c.Args); i++ {
		if isWord(c.Args[i], "NX") {
			o.onlyAbsent = true
		} else if isWord(c.Args[i], "XX") {
			o.onlyPresent = true
		} else if isWord(c.Args[i], "CH") {
			o.countChanged = true
		} else {
			break
		}
	}
	if rest := len(c.Args) - i; rest == 0 || rest%3 != 0 || (o.onlyAbsent && o.onlyPresent) {
		c.Fail(msgSyntax)
		return
	}
	var pairs [][]byte
	for ; i < len(c.Args); i += 3 {
		p, ok := c.argPoint(i)
		if !ok {
			return
		}
		score := cellOf(p, geoSteps, maxLatitude).bits()
		pairs = append(pairs, strconv.AppendUint(nil, score, 10), c.Args[i+2])
	}
	addScored(c, pairs, o)
}

// replyForEachPoint implements GEOPOS and GEOHASH. For each member it calls reply with the member's
// position, or missing if the member does not exist.
func replyForEachPoint(c *Call, missing func(), reply func(geoPoint)) {
	z, ok := view[*value.SortedSet](c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(c.Args) - 2)
	for _, name := range c.Args[2:] {
		if z != nil {
			if score, ok := z.Score(name); ok {
				reply(pointOf(score))
				continue
			}
		}
		missing()
	}
}

func cmdGeoPos(c *Call) { replyForEachPoint(c, c.NullArray, c.replyPoint) }

// replyPoint replies with longitude and latitude.
func (c *Call) replyPoint(p geoPoint) {
	c.Array(2)
	for _, f := range []float64{p.longitude, p.latitude} {
		text := strconv.AppendFloat(nil, f, 'f', 17, 64)
		text = []byte(strings.TrimRight(strings.TrimRight(string(text), "0"), "."))
		if c.Proto < resp.RESP3 {
			c.Bulk(text)
		} else {
			c.Out = append(append(append(c.Out, ','), text...), "\r\n"...)
		}
	}
}

// cmdGeoHash implements GEOHASH. It replies with the standard geohash, whose grid, unlike the
// stored grid, reaches the poles.
func cmdGeoHash(c *Call) {
	replyForEachPoint(c, c.Null, func(p geoPoint) {
		const alphabet = "0123456789bcdefghjkmnpqrstuvwxyz"
		bits := cellOf(p, geoSteps, 90 /* latitudeLimit */).bits()
		text := make([]byte, 0, 11)
		// Each letter encodes five of the 52 bits, starting with the highest.
		for shift := 47; shift > 0; shift -= 5 {
			text = append(text, alphabet[bits>>shift&31])
		}
		c.Bulk(append(text, '0')) // 52 bits are enough for only ten letters
	})
}

// cmdGeoDist implements GEODIST key member member [unit].
func cmdGeoDist(c *Call) {
	unit := 1.0
	if len(c.Args) > 5 {
		c.Fail(msgSyntax)
		return
	}
	if len(c.Args) == 5 {
		var ok bool
		if unit, ok = c.argUnit(4); !ok {
			return
		}
	}
	z, ok := view[*value.SortedSet](c, c.Args[1])
	if !ok {
		return
	}
	if z != nil {
		a, has := z.Score(c.Args[2])
		b, hasOther := z.Score(c.Args[3])
		if has && hasOther {
			c.replyDistance(pointOf(a).distance(pointOf(b)) / unit)
			return
		}
	}
	c.Null()
}

// replyDistance replies with a distance, rounded to four decimal places.
func (c *Call) replyDistance(d float64) { c.Bulk(strconv.AppendFloat(nil, d, 'f', 4, 64)) }

// geoSearch holds the parsed arguments of GEOSEARCH, GEORADIUS and their variants.
type geoSearch struct {
	geoArea
	unit                float64 // length of the unit in metres
	hasCentre           bool    // FROMLONLAT or FROMMEMBER
	byMember            bool
	hasShape            bool   // BYRADIUS, BYBOX or BYPOLYGON
	withDist, withCoord bool   // WITHDIST, WITHCOORD
	withHash            bool   // WITHHASH
	count               int64  // COUNT, or 0 for no limit
	any                 bool   // ANY
	order               int    // 1: nearest first; -1: farthest first; 0: unsorted
	store               []byte // destination key, or nil
	storeDistance       bool   // STOREDIST
}

// geoMatch is a member that lies in the search area.
type geoMatch struct {
	name            []byte
	score, distance float64
}

// centreOnMember centres the search on a member of z, which may be nil.
func (s *geoSearch) centreOnMember(c *Call, z *value.SortedSet, name []byte) bool {
	s.hasCentre, s.byMember = true, true
	if z == nil {
		return true
	}
	score, ok := z.Score(name)
	if !ok {
		c.Fail("ERR could not decode requested zset member")
		return false
	}
	s.centre = pointOf(score)
	return true
}

// argGeoLength parses argument i as a length. what names the length in the error reply.
func (c *Call) argGeoLength(i int, what string) (f float64, ok bool) {
	if f, ok = parseScore(c.Args[i]); !ok {
		c.Fail("ERR need numeric " + what)
	}
	return f, ok
}

// parseCircle parses a radius and its unit from argument i on.
func (s *geoSearch) parseCircle(c *Call, i int) (ok bool) {
	if s.radius, ok = c.argGeoLength(i, "radius"); !ok {
		return false
	}
	if s.radius < 0 {
		c.Fail("ERR radius cannot be negative")
		return false
	}
	s.unit, ok = c.argUnit(i + 1)
	s.radius *= s.unit
	s.hasShape = true
	return ok
}

// parseBox parses a width, a height and their unit from argument i on.
func (s *geoSearch) parseBox(c *Call, i int) (ok bool) {
	if s.width, ok = c.argGeoLength(i, "width"); !ok {
		return false
	}
	if s.height, ok = c.argGeoLength(i+1, "height"); !ok {
		return false
	}
	if s.width < 0 || s.height < 0 {
		c.Fail("ERR height or width cannot be negative")
		return false
	}
	s.unit, ok = c.argUnit(i + 2)
	s.width *= s.unit
	s.height *= s.unit
	s.hasShape, s.box = true, true
	return ok
}

// cmdGeoRadius implements GEORADIUS key longitude latitude radius unit [options].
func cmdGeoRadius(c *Call) {
	z, ok := view[*value.SortedSet](c, c.Args[1])
	if !ok {
		return
	}
	var s geoSearch
	s.centre, ok = c.argPoint(2)
	if ok && s.parseCircle(c, 4) && s.parseOptions(c, z, 6) {
		s.run(c, z)
	}
}

// cmdGeoRadiusByMember implements GEORADIUSBYMEMBER key member radius unit [options].
func cmdGeoRadiusByMember(c *Call) {
	z, ok := view[*value.SortedSet](c, c.Args[1])
	if !ok {
		return
	}
	var s geoSearch
	// As in Redis, the radius is not parsed if the key is absent.
	if s.centreOnMember(c, z, c.Args[2]) && (z == nil || s.parseCircle(c, 3)) && s.parseOptions(c, z, 5) {
		s.run(c, z)
	}
}

// searchGeo implements GEOSEARCH key and GEOSEARCHSTORE destination key. keyIndex is the index of
// the source key. The centre is FROMMEMBER member or FROMLONLAT longitude latitude, and the shape
// is BYRADIUS radius unit or BYBOX width height unit. BYPOLYGON count longitude latitude [...]
// gives both.
func searchGeo(c *Call, keyIndex int) {
	z, ok := view[*value.SortedSet](c, c.Args[keyIndex])
	if !ok {
		return
	}
	s := geoSearch{}
	if keyIndex == 2 {
		s.store = c.Args[1]
	}
	if !s.parseOptions(c, z, keyIndex+1) {
		return
	}
	name := string(c.Args[0])
	switch {
	case !s.hasCentre:
		c.Fail("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + name)
	case !s.hasShape:
		c.Fail("ERR exactly one of BYRADIUS and BYBOX can be specified for " + name)
	default:
		s.run(c, z)
	}
}

// parseOptions parses the options from argument i on.
func (s *geoSearch) parseOptions(c *Call, z *value.SortedSet, i int) (ok bool) {
	isGeoSearch := strings.HasPrefix(c.Spec.Name, "geosearch")
	acceptsStore := c.Spec.Name == "georadius" || c.Spec.Name == "georadiusbymember"
	for ; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch arg := c.Args[i]; {
		case isWord(arg, "WITHDIST"):
			s.withDist = true
		case isWord(arg, "WITHHASH"):
			s.withHash = true
		case isWord(arg, "WITHCOORD"):
			s.withCoord = true
		case isWord(arg, "ANY"):
			s.any = true
		case isWord(arg, "ASC"):
			s.order = 1
		case isWord(arg, "DESC"):
			s.order = -1
		case isWord(arg, "COUNT") && more > 0:
			i++
			if s.count, ok = c.ArgInt(i); !ok {
				return false
			}
			if s.count <= 0 {
				c.Fail("ERR COUNT must be > 0")
				return false
			}
		case acceptsStore && more > 0 && (isWord(arg, "STORE") || isWord(arg, "STOREDIST")):
			i++
			s.store, s.storeDistance = c.Args[i], isWord(arg, "STOREDIST")
		case c.Spec.Name == "geosearchstore" && isWord(arg, "STOREDIST"):
			s.storeDistance = true
		case isGeoSearch:
			n, ok := s.parseArea(c, z, i, more)
			if !ok {
				return false
			}
			i += n
		default:
			c.Fail(msgSyntax)
			return false
		}
	}
	return s.checkOptions(c)
}

// parseArea parses one option of GEOSEARCH that gives the centre or the shape. The option is
// argument i, and more arguments follow it. parseArea returns how many of them it consumed. An
// option may be repeated, but must not follow a different option for the centre or the shape.
func (s *geoSearch) parseArea(c *Call, z *value.SortedSet, i, more int) (n int, ok bool) {
	switch arg := c.Args[i]; {
	case isWord(arg, "FROMMEMBER") && more > 0 && (!s.hasCentre || s.byMember):
		return 1, s.centreOnMember(c, z, c.Args[i+1])
	case isWord(arg, "BYPOLYGON") && more > 0 && !s.hasCentre && !s.hasShape && c.Level >= redis8Level:
		return s.parsePolygon(c, i+1)
	case s.polygon != nil: // a polygon excludes the other options
	case isWord(arg, "FROMLONLAT") && more > 1 && !s.byMember:
		s.hasCentre = true
		s.centre, ok = c.argPoint(i + 1)
		return 2, ok
	case isWord(arg, "BYRADIUS") && more > 1 && !s.box:
		return 2, s.parseCircle(c, i+1)
	case isWord(arg, "BYBOX") && more > 2 && (!s.hasShape || s.box):
		return 3, s.parseBox(c, i+1)
	}
	c.Fail(msgSyntax)
	return 0, false
}

func (s *geoSearch) checkOptions(c *Call) bool {
	switch {
	case s.store != nil && (s.withDist || s.withHash || s.withCoord):
		what := "STORE option in GEORADIUS"
		if c.Spec.Name == "geosearchstore" {
			what = "GEOSEARCHSTORE"
		}
		c.Fail("ERR " + what + " is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
		return false
	case s.any && s.count == 0 && !strings.HasPrefix(c.Spec.Name, "geosearch"):
		c.Fail("ERR the ANY argument requires COUNT argument")
		return false
	}
	return true
}

// run searches, and replies with the result or stores it.
func (s *geoSearch) run(c *Call, z *value.SortedSet) {
	if s.any && s.count == 0 {
		c.Fail("ERR the ANY argument requires COUNT argument")
		return
	}
	var list []geoMatch
	if z != nil {
		var ok bool
		if list, ok = s.findMatches(c, z); !ok {
			return
		}
	}
	if s.order == 0 && s.count > 0 && !s.any { // COUNT without ANY asks for the nearest members
		s.order = 1
	}
	if s.order != 0 {
		slices.SortStableFunc(list, func(a, b geoMatch) int { return s.order * cmp.Compare(a.distance, b.distance) })
	}
	if s.count > 0 {
		list = list[:min(int64(len(list)), s.count)]
	}
	if s.store != nil {
		s.storeMembers(c, list)
		return
	}
	c.Array(len(list))
	for i := range list {
		s.reply(c, &list[i])
	}
}

// findMatches returns the members in the area. With ANY it stops after COUNT members.
func (s *geoSearch) findMatches(c *Call, z *value.SortedSet) (list []geoMatch, ok bool) {
	for _, cell := range s.cells() {
		from, to := cell.scores()
		first := z.Search(func(_ []byte, score float64) bool { return score >= from })
		left := z.Search(func(_ []byte, score float64) bool { return score >= to }) - first
		if left == 0 {
			continue
		}
		// Each member of the cell is tested, and the test for a polygon visits every edge.
		if !c.requireWork(left) || !c.requireWork(left*(len(s.polygon)/16)) {
			return nil, false
		}
		c.require(left*elementSteps, left*elementBytes)
		z.Each(first, func(name []byte, score float64) bool {
			if distance, in := s.contains(pointOf(score)); in {
				list = append(list, geoMatch{name: name, score: score, distance: distance})
			}
			left--
			return left > 0 && !(s.any && int64(len(list)) >= s.count)
		})
		if s.any && int64(len(list)) >= s.count {
			break
		}
	}
	return list, true
}

// reply replies with one match: the name alone, or an array if a WITH option was given.
func (s *geoSearch) reply(c *Call, match *geoMatch) {
	options := 0
	for _, on := range []bool{s.withDist, s.withHash, s.withCoord} {
		if on {
			options++
		}
	}
	if options > 0 {
		c.Array(1 + options)
	}
	c.Bulk(match.name)
	if s.withDist {
		c.replyDistance(match.distance / s.unit)
	}
	if s.withHash {
		c.Int(int64(match.score))
	}
	if s.withCoord {
		c.replyPoint(pointOf(match.score))
	}
}

func (s *geoSearch) storeMembers(c *Call, list []geoMatch) {
	result := value.NewSortedSet()
	for _, match := range list {
		if s.storeDistance {
			match.score = match.distance / s.unit
		}
		c.setScore(result, match.name, match.score)
	}
	event := "georadiusstore"
	if c.Spec.Name == "geosearchstore" {
		event = "geosearchstore"
	}
	storeResult(c, s.store, result, event)
}
