package spec

// geoCommands are the geospatial commands. The package comment explains how to read an entry.
// keysAfter("STORE", 6, 0, 0, ...) is the single key after the keyword STORE, which is searched for
// from word 6 on.
var geoCommands = []Command{
	{Name: "geoadd", Arity: -5, Flags: Write | DenyOOM, Keys: key(1, RW|Update), Since: "3.2.0", Summary: "Add one or more geospatial items in the geospatial index represented using a sorted set", Level: 4},
	{Name: "geodist", Arity: -4, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "3.2.0", Summary: "Returns the distance between two members of a geospatial index", Level: 4},
	{Name: "geohash", Arity: -2, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "3.2.0", Summary: "Returns members of a geospatial index as standard geohash strings", Level: 4},
	{Name: "geopos", Arity: -2, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "3.2.0", Summary: "Returns longitude and latitude of members of a geospatial index", Level: 4},
	{Name: "georadius", Arity: -6, Flags: Write | DenyOOM, Keys: key(1, RO|Access).and(keysAfter("STORE", 6, 0, 0, OW|Update)).and(keysAfter("STOREDIST", 6, 0, 0, OW|Update)), Since: "3.2.0", Summary: "Query a sorted set representing a geospatial index to fetch members matching a given maximum distance from a point", Level: 4},
	{Name: "georadius_ro", Arity: -6, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "3.2.10", Summary: "A read-only variant for GEORADIUS", Level: 4},
	{Name: "georadiusbymember", Arity: -5, Flags: Write | DenyOOM, Keys: key(1, RO|Access).and(keysAfter("STORE", 5, 0, 0, OW|Update)).and(keysAfter("STOREDIST", 5, 0, 0, OW|Update)), Since: "3.2.0", Summary: "Query a sorted set representing a geospatial index to fetch members matching a given maximum distance from a member", Level: 4},
	{Name: "georadiusbymember_ro", Arity: -5, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "3.2.10", Summary: "A read-only variant for GEORADIUSBYMEMBER", Level: 4},
	{Name: "geosearch", Arity: -7, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "6.2.0", Summary: "Query a sorted set representing a geospatial index to fetch members inside an area of a box or a circle.", Level: 4},
	{Name: "geosearchstore", Arity: -8, Flags: Write | DenyOOM, Keys: key(1, OW|Update).and(key(2, RO|Access)), Since: "6.2.0", Summary: "Query a sorted set representing a geospatial index to fetch members inside an area of a box or a circle, and store the result in another key.", Level: 4},
}
