package sentinel

import (
	"maps"
	"strconv"
	"strings"
)

// settings holds the values that SENTINEL SET and SENTINEL DEBUG store and report. They exist for
// tools that set them, and have no effect, because Raft elects the leader. Times are in
// milliseconds.
type settings struct {
	quorum          int // 0 means the Raft quorum
	downAfter       int64
	failoverTimeout int64
	parallelSyncs   int
	rebootDownAfter int64
	debug           map[string]int64 // shared between copies of settings, so clone it before a change
}

// debugNames lists the parameters of SENTINEL DEBUG in Redis's order.
var debugNames = []string{
	"INFO-PERIOD", "PING-PERIOD", "ASK-PERIOD", "PUBLISH-PERIOD", "DEFAULT-DOWN-AFTER", "DEFAULT-FAILOVER-TIMEOUT",
	"TILT-TRIGGER", "TILT-PERIOD", "SLAVE-RECONF-TIMEOUT", "MIN-LINK-RECONNECT-PERIOD", "ELECTION-TIMEOUT",
	"SCRIPT-MAX-RUNTIME", "SCRIPT-RETRY-DELAY",
}

// defaultSettings returns the defaults of Redis 7.0.
func defaultSettings() settings {
	return settings{
		downAfter: 30000, failoverTimeout: 180000, parallelSyncs: 1,
		debug: map[string]int64{
			"INFO-PERIOD": 10000, "PING-PERIOD": 1000, "ASK-PERIOD": 1000, "PUBLISH-PERIOD": 2000,
			"DEFAULT-DOWN-AFTER": 30000, "DEFAULT-FAILOVER-TIMEOUT": 180000, "TILT-TRIGGER": 2000,
			"TILT-PERIOD": 30000, "SLAVE-RECONF-TIMEOUT": 10000, "MIN-LINK-RECONNECT-PERIOD": 15000,
			"ELECTION-TIMEOUT": 10000, "SCRIPT-MAX-RUNTIME": 60000, "SCRIPT-RETRY-DELAY": 30000,
		},
	}
}

const (
	msgBadOption     = "ERR Unknown option or number of arguments for SENTINEL "
	msgScriptsDenied = "ERR Reconfiguration of scripts path is denied for security reasons: pingd does not run scripts. " +
		"Subscribe to +switch-master instead"
)

// set applies the options of SENTINEL SET. It returns the new settings, and Redis's error reply or
// "". As in Redis, the options before an invalid option stay applied.
func (s settings) set(options [][]byte) (settings, string) {
	for i := 0; i < len(options); {
		name := string(options[i])
		valueCount := 1
		if strings.EqualFold(name, "rename-command") {
			valueCount = 2
		}
		if len(options)-i-1 < valueCount {
			return s, msgBadOption + "SET '" + name + "'"
		}
		value := string(options[i+1])
		i += 1 + valueCount
		ok := true
		switch strings.ToLower(name) {
		case "down-after-milliseconds":
			ok = parsePositive(value, &s.downAfter)
		case "failover-timeout":
			ok = parsePositive(value, &s.failoverTimeout)
		case "master-reboot-down-after-period":
			n, err := strconv.ParseInt(value, 10, 64)
			ok = err == nil && n >= 0
			if ok {
				s.rebootDownAfter = n
			}
		case "parallel-syncs":
			ok = parsePositive(value, &s.parallelSyncs)
		case "quorum":
			ok = parsePositive(value, &s.quorum)
		case "auth-pass", "auth-user", "rename-command":
			// Redis Sentinel needs these to connect to the nodes. This endpoint does not connect to
			// them.
		case "notification-script", "client-reconfig-script":
			return s, msgScriptsDenied
		default:
			return s, msgBadOption + "SET '" + name + "'"
		}
		if !ok {
			return s, "ERR Invalid argument '" + value + "' for SENTINEL SET '" + name + "'"
		}
	}
	return s, ""
}

// setDebug applies the names and values of SENTINEL DEBUG. It returns an error reply as
// set does.
func (s settings) setDebug(options [][]byte) (settings, string) {
	debug := maps.Clone(s.debug)
	for i := 0; i < len(options); i += 2 {
		name := strings.ToUpper(string(options[i]))
		if _, ok := debug[name]; !ok || i+1 == len(options) {
			return s, msgBadOption + "DEBUG '" + string(options[i]) + "'"
		}
		var n int64
		if !parsePositive(string(options[i+1]), &n) {
			return s, "ERR Invalid argument '" + string(options[i+1]) + "' for SENTINEL DEBUG '" + string(options[i]) + "'"
		}
		debug[name] = n
	}
	s.debug = debug
	return s, ""
}

// parsePositive stores the number in text in *v and returns true, if it is a positive 32-bit
// integer.
func parsePositive[T int | int64](text string, v *T) bool {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n <= 0 {
		return false
	}
	*v = T(n)
	return true
}
