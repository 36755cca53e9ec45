// Package balance implements the load-balancing algorithms. A balancer picks one of its members,
// which are backends, for each request. It does no I/O. It knows only the weight, the number of
// requests in flight and the ID of each member, and the caller supplies any randomness.
//
//	RoundRobin   in turn, by weight (HAProxy's "balance roundrobin"); the default
//	LeastLoad    the fewest requests in flight relative to weight ("balance leastconn")
//	TwoChoices   the less loaded of two random members ("balance random(2)")
//	Hash         the same member for the same key ("balance hdr", "source", "uri")
//
// All algorithms follow the same rules. A member of weight 0 is never picked. An unusable member is
// skipped as if it were not a member. Members of equal load get shares in proportion to their
// weights.
//
// To add an algorithm, implement Balancer here and add it to the table in proxy/router/balance.go.
package balance
