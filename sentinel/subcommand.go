package sentinel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/kv/resp"
	"pingd/kv/resp/glob"
)

// sentinelCommands holds the subcommands of SENTINEL in Redis 7.0. The arity counts all words of a
// call, and -n means at least n. A subcommand with operator set is denied to clients that logged in
// with an application password.
var sentinelCommands = map[string]command{
	"ckquorum":                {arity: 3, run: onMaster((*client).ckquorum)},
	"config":                  {arity: -3, operator: true, run: (*client).config},
	"debug":                   {arity: -2, operator: true, run: (*client).debug},
	"failover":                {arity: 3, operator: true, run: onMaster((*client).failover)},
	"flushconfig":             {arity: 2, operator: true, run: func(c *client, _ context.Context, _ [][]byte) { c.OK() }},
	"get-master-addr-by-name": {arity: 3, run: (*client).masterAddr},
	"help":                    {arity: 2, run: func(c *client, _ context.Context, _ [][]byte) { c.Help("SENTINEL", sentinelHelp...) }},
	"info-cache":              {arity: -3, run: (*client).infoCache},
	"is-master-down-by-addr":  {arity: 6, run: (*client).isMasterDown},
	"master":                  {arity: 3, run: onMaster((*client).master)},
	"masters":                 {arity: 2, run: (*client).masters},
	"monitor":                 {arity: 6, run: unsupported("MONITOR", "start another pingd with --join to add a node")},
	"myid":                    {arity: 2, run: func(c *client, _ context.Context, _ [][]byte) { c.BulkString(c.server.myID()) }},
	"pending-scripts":         {arity: 2, run: func(c *client, _ context.Context, _ [][]byte) { c.Array(0) }},
	"remove":                  {arity: 3, operator: true, run: (*client).remove},
	"replicas":                {arity: 3, run: onMaster((*client).replicas)},
	"reset":                   {arity: 3, operator: true, run: (*client).resetMasters},
	"sentinels":               {arity: 3, run: onMaster((*client).sentinels)},
	"set":                     {arity: -5, operator: true, run: (*client).set},
	"simulate-failure":        {arity: -3, run: unsupported("SIMULATE-FAILURE", "stop a node with kill -9 or SIGSTOP to cause a failover")},
	"slaves":                  {arity: 3, run: onMaster((*client).replicas)},
}

const noSuchMaster = "ERR No such master with that name"

// unsupported returns a handler that rejects a subcommand, and suggests what to do instead.
func unsupported(name, instead string) func(*client, context.Context, [][]byte) {
	return func(c *client, _ context.Context, _ [][]byte) {
		c.Fail("ERR SENTINEL " + name + " is not possible: Raft manages the nodes and elects the leader; " + instead)
	}
}

// remove implements SENTINEL REMOVE, with which Redis Sentinel would stop monitoring the master.
func (c *client) remove(ctx context.Context, args [][]byte) {
	if string(args[2]) != c.server.cfg.MasterName {
		c.Fail(noSuchMaster)
		return
	}
	unsupported("REMOVE", "use the command 'pingd remove NAME' to take a node out")(c, ctx, args)
}

// masterCall holds the arguments of a subcommand about the master, and the state at the time of the
// call.
type masterCall struct {
	ctx      context.Context
	args     [][]byte
	state    state
	settings settings
	now      time.Time
}

// maxUnknownMasters limits how many wrong master names are logged, because clients may send any
// name.
const maxUnknownMasters = 8

// isMaster reports whether name is this cluster's master name. It logs each wrong name once. Most
// examples use the name mymaster, and client libraries do not report which name they failed to
// find.
func (s *Server) isMaster(name []byte) bool {
	if string(name) == s.cfg.MasterName {
		return true
	}
	const maxLoggedName = 100
	name = name[:min(len(name), maxLoggedName)]
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.unknownMasters[string(name)] && len(s.unknownMasters) < maxUnknownMasters {
		s.unknownMasters[string(name)] = true
		s.log.Warn("a client asked for an unknown master name; configure the client with the right name, or start pingd with --master-name", "asked", string(name), "name", s.cfg.MasterName)
	}
	return false
}

// onMaster returns the handler of a subcommand whose first argument is the master's name.
func onMaster(run func(*client, masterCall)) func(*client, context.Context, [][]byte) {
	return func(c *client, ctx context.Context, args [][]byte) {
		st, cfg := c.server.refresh()
		if !c.server.isMaster(args[2]) || !st.hasMaster {
			c.Fail(noSuchMaster)
			return
		}
		run(c, masterCall{ctx: ctx, args: args, state: st, settings: cfg, now: time.Now()})
	}
}

// myID returns the identifier of this endpoint.
func (s *Server) myID() string {
	if self := s.cfg.Cluster.View().Self; self != "" {
		return sentinelID(self)
	}
	return s.id
}

func (c *client) masterAddr(_ context.Context, args [][]byte) {
	st, _ := c.server.refresh()
	if !c.server.isMaster(args[2]) || !st.hasMaster {
		c.NullArray()
		return
	}
	c.Array(2)
	c.BulkString(st.master.Host)
	c.BulkString(st.master.port())
}

func (c *client) masters(context.Context, [][]byte) {
	st, cfg := c.server.refresh()
	if !st.hasMaster {
		c.Array(0)
		return
	}
	c.Array(1)
	c.writeFields(st.masterFields(c.server.cfg.MasterName, cfg, time.Now()))
}

func (c *client) master(call masterCall) {
	c.writeFields(call.state.masterFields(c.server.cfg.MasterName, call.settings, call.now))
}

func (c *client) replicas(call masterCall) {
	list := call.state.replicas()
	c.Array(len(list))
	for _, n := range list {
		c.writeFields(call.state.replicaFields(n, call.settings, call.now))
	}
}

func (c *client) sentinels(call masterCall) {
	list := call.state.otherSentinels()
	c.Array(len(list))
	for _, n := range list {
		c.writeFields(call.state.sentinelFields(n, call.settings, call.now))
	}
}

// ckquorum reports whether enough voters are up to elect a leader.
func (c *client) ckquorum(call masterCall) {
	alive, voters := call.state.countVoters()
	quorum := max(call.state.quorum(), voters/2+1)
	if alive >= quorum {
		c.Status("OK " + strconv.Itoa(alive) + " usable Sentinels. Quorum and failover authorization can be reached")
		return
	}
	c.Fail(fmt.Sprintf("NOQUORUM %d usable Sentinels. Not enough available Sentinels to reach the specified quorum for "+
		"this master. Not enough available Sentinels to reach the majority and authorize a failover", alive))
}

// failover transfers leadership and replies afterwards, so that a client that reads OK
// finds the new master at once.
func (c *client) failover(call masterCall) {
	hasCandidate := false
	for _, n := range call.state.replicas() {
		hasCandidate = hasCandidate || (n.Alive && n.Voter)
	}
	if !hasCandidate || call.state.down {
		c.Fail("NOGOODSLAVE No suitable replica to promote")
		return
	}
	m := call.state.master
	c.server.publish(Event{Channel: "+try-failover", Text: "master " + c.server.cfg.MasterName + " " + m.Host + " " + m.port()})
	switch err := c.server.failover(call.ctx); {
	case errors.Is(err, errInProgress):
		c.Fail(err.Error())
	case err != nil:
		c.Fail("ERR failover: " + strings.ReplaceAll(err.Error(), "\n", " "))
	default:
		c.server.refresh()
		c.OK()
	}
}

// resetMasters implements SENTINEL RESET. There is nothing to reset, so it only counts the matching
// masters.
func (c *client) resetMasters(_ context.Context, args [][]byte) {
	st, _ := c.server.refresh()
	n := int64(0)
	if st.hasMaster && glob.Match(args[2], []byte(c.server.cfg.MasterName)) {
		n = 1
	}
	c.Int(n)
}

// isMasterDown implements the question that one Sentinel asks the others before it starts a
// failover. The endpoint never agrees, because only Raft replaces the leader.
func (c *client) isMasterDown(_ context.Context, args [][]byte) {
	// The port and the epoch must be integers.
	for _, a := range args[3:5] {
		if _, err := strconv.ParseInt(string(a), 10, 64); err != nil {
			c.Fail(resp.MsgNotInteger)
			return
		}
	}
	c.Array(3)
	c.Int(0)          // the master is not down
	c.BulkString("*") // no vote for a Sentinel to lead the failover
	c.Int(0)          // the epoch of that vote
}

func (c *client) set(_ context.Context, args [][]byte) {
	st, _ := c.server.refresh()
	if !st.hasMaster || string(args[2]) != c.server.cfg.MasterName {
		c.Fail(noSuchMaster)
		return
	}
	c.updateSettings(func(s settings) (settings, string) { return s.set(args[3:]) })
}

// updateSettings replaces the settings with the result of apply, and replies with the error that
// apply returns or with OK.
func (c *client) updateSettings(apply func(settings) (settings, string)) {
	c.server.mu.Lock()
	changed, errorReply := apply(c.server.settings)
	c.server.settings = changed
	c.server.mu.Unlock()
	if errorReply != "" {
		c.Fail(errorReply)
		return
	}
	c.OK()
}

func (c *client) debug(_ context.Context, args [][]byte) {
	if len(args) > 2 {
		c.updateSettings(func(s settings) (settings, string) { return s.setDebug(args[2:]) })
		return
	}
	_, cfg := c.server.refresh()
	fields := make([]field, 0, len(debugNames))
	for _, name := range debugNames {
		fields = append(fields, field{name: name, value: strconv.FormatInt(cfg.debug[name], 10)})
	}
	c.writeFields(fields)
}

// globalConfig holds the parameters of SENTINEL CONFIG, in Redis's order. The first two tell
// clients that replies may contain host names.
var globalConfig = []field{
	{"resolve-hostnames", "yes"},
	{"announce-hostnames", "yes"},
	{"announce-ip", ""},
	{"announce-port", "0"},
	{"sentinel-user", ""},
	{"sentinel-pass", ""},
}

// config implements SENTINEL CONFIG GET pattern, and rejects SENTINEL CONFIG SET name value.
func (c *client) config(_ context.Context, args [][]byte) {
	switch strings.ToLower(string(args[2])) {
	case "get":
		if len(args) != 4 {
			break
		}
		var found []field
		for _, g := range globalConfig {
			if glob.Match(bytes.ToLower(args[3]), []byte(g.name)) {
				found = append(found, g)
			}
		}
		c.writeFields(found)
		return
	case "set":
		if len(args) != 5 {
			break
		}
		for _, g := range globalConfig {
			if strings.EqualFold(g.name, string(args[3])) {
				c.Fail("ERR SENTINEL CONFIG SET " + g.name + " is not possible: pingd takes it from its flags " +
					"(--advertise, --sentinel-addr, --secret-file)")
				return
			}
		}
		c.Fail("ERR Invalid argument '" + string(args[3]) + "' to SENTINEL CONFIG SET")
		return
	}
	c.Fail("ERR Only SENTINEL CONFIG GET <option> / SET <option> <value> are supported.")
}

// infoCache implements SENTINEL INFO-CACHE. The reply is the master's name and an [age, INFO text]
// pair for the master and for each replica.
func (c *client) infoCache(_ context.Context, args [][]byte) {
	st, _ := c.server.refresh()
	found := st.hasMaster && slices.ContainsFunc(args[2:], func(a []byte) bool { return string(a) == c.server.cfg.MasterName })
	if !found {
		c.Array(0)
		return
	}
	c.Array(2) // in RESP3 too
	c.BulkString(c.server.cfg.MasterName)
	nodes := append([]Node{st.master}, st.replicas()...)
	c.Array(len(nodes))
	for i, n := range nodes {
		c.Array(2)
		c.Int(max(n.LastContact, 0).Milliseconds())
		role := "role:master\r\nconnected_slaves:" + strconv.Itoa(len(nodes)-1)
		if i > 0 {
			role = "role:slave\r\nmaster_host:" + st.master.Host + "\r\nmaster_port:" + st.master.port()
		}
		c.BulkString("# Server\r\nrun_id:" + n.runID() + "\r\ntcp_port:" + n.port() + "\r\n\r\n# Replication\r\n" + role + "\r\n")
	}
}
