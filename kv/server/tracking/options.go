package tracking

import (
	"fmt"
	"strconv"
	"strings"

	"pingd/kv/resp"
)

// options holds the options of CLIENT TRACKING ON.
type options struct {
	redirect  int64 // the ID of the connection that receives the messages; 0 means this one
	broadcast bool  // BCAST: invalidate every key with one of the prefixes, even if it was not read
	optIn     bool  // track keys only after CLIENT CACHING yes
	optOut    bool  // track keys except after CLIENT CACHING no
	noLoop    bool  // no messages about the connection's own changes
	prefixes  []string
}

// parseOptions parses the arguments of CLIENT TRACKING that follow ON or OFF. exists reports
// whether a client ID is in use. errText is the error reply, or empty.
func parseOptions(args [][]byte, exists func(id int64) bool) (o options, errText string) {
	for i := 0; i < len(args); i++ {
		hasValue := i+1 < len(args)
		switch word := strings.ToLower(string(args[i])); {
		case word == "redirect" && hasValue:
			i++
			if o.redirect != 0 {
				return o, "ERR A client can only redirect to a single other client"
			}
			id, err := strconv.ParseInt(string(args[i]), 10, 64)
			if err != nil {
				return o, resp.MsgNotInteger
			}
			if !exists(id) {
				return o, "ERR The client ID you want redirect to does not exist"
			}
			o.redirect = id
		case word == "bcast":
			o.broadcast = true
		case word == "optin":
			o.optIn = true
		case word == "optout":
			o.optOut = true
		case word == "noloop":
			o.noLoop = true
		case word == "prefix" && hasValue:
			i++
			o.prefixes = append(o.prefixes, string(args[i]))
		default:
			return o, resp.MsgSyntax
		}
	}
	return o, ""
}

// checkConflicts returns an error reply if o contradicts itself or, when tracking is already on,
// the current options. It checks in the same order as Redis.
func (o *options) checkConflicts(on bool, current *options) string {
	const before = " before disabling tracking for this client, and then re-enabling it with a different mode."
	switch {
	case !o.broadcast && len(o.prefixes) > 0:
		return "ERR PREFIX option requires BCAST mode to be enabled"
	case on && o.broadcast != current.broadcast:
		return "ERR You can't switch BCAST mode on/off" + before
	case o.broadcast && (o.optIn || o.optOut):
		return "ERR OPTIN and OPTOUT are not compatible with BCAST"
	case o.optIn && o.optOut:
		return "ERR You can't specify both OPTIN mode and OPTOUT mode"
	case on && ((o.optIn && current.optOut) || (o.optOut && current.optIn)):
		return "ERR You can't switch OPTIN/OPTOUT mode" + before
	case o.broadcast:
		return checkOverlap(o.prefixes, current.prefixes)
	}
	return ""
}

// checkOverlap returns an error reply if one prefix starts with another, which would cause two
// messages for one change.
func checkOverlap(requested, existing []string) string {
	const rule = ". Prefixes for a single client must not overlap."
	for i, p := range requested {
		for _, old := range existing {
			if strings.HasPrefix(p, old) || strings.HasPrefix(old, p) {
				return fmt.Sprintf("ERR Prefix '%s' overlaps with an existing prefix '%s'", p, old) + rule
			}
		}
		for _, other := range requested[i+1:] {
			if strings.HasPrefix(p, other) || strings.HasPrefix(other, p) {
				return fmt.Sprintf("ERR Prefix '%s' overlaps with another provided prefix '%s'", p, other) + rule
			}
		}
	}
	return ""
}
