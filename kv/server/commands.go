package server

import (
	"context"
	"strconv"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
	"pingd/kv/resp/session"
	"pingd/kv/server/pubsub"
	"pingd/kv/spec"
)

// onSession adapts a handler that needs only the session.
func onSession(f func(*session.Session, [][]byte)) func(*conn, [][]byte) {
	return func(c *conn, args [][]byte) { f(&c.Session, args) }
}

// replyOnly adapts a handler that needs neither the connection nor the arguments.
func replyOnly(f func(*resp.Writer)) func(*conn, [][]byte) {
	return func(c *conn, _ [][]byte) { f(&c.Writer) }
}

// argsOnly adapts a handler that needs only the arguments.
func argsOnly(f func(*resp.Writer, [][]byte)) func(*conn, [][]byte) {
	return func(c *conn, args [][]byte) { f(&c.Writer, args) }
}

// connectionCommands returns the handlers for the commands that concern the client's own
// connection, and for CLIENT. The flags in mode say when a handler may run: whileSubscribed allows
// it for a RESP2 subscriber, repliesEarly lets it run before the pending batch, notQueued makes it
// run at once inside MULTI, and notInMulti refuses it there.
func connectionCommands() handlers {
	return handlers{
		"client|caching": {run: func(c *conn, a [][]byte) { c.tracker.ClientCaching(&c.Writer, a) }},
		// No reply depends on the client's capabilities.
		"client|capa":         {run: func(c *conn, _ [][]byte) { c.OK() }},
		"client|getname":      {run: onSession((*session.Session).GetName)},
		"client|getredir":     {run: func(c *conn, _ [][]byte) { c.tracker.ClientGetRedir(&c.Writer) }},
		"client|help":         {run: replyOnly(clientHelp)},
		"client|id":           {run: func(c *conn, _ [][]byte) { c.Int(c.ID) }},
		"client|info":         {run: func(c *conn, _ [][]byte) { c.updateInfo(); session.ClientInfo(&c.Writer, c) }},
		"client|kill":         {run: (*conn).clientKill},
		"client|list":         {run: func(c *conn, a [][]byte) { c.updateInfo(); c.srv.clients.ClientList(&c.Writer, a) }},
		"client|no-evict":     {run: onSession((*session.Session).SetNoEvict)},
		"client|no-touch":     {run: onSession((*session.Session).SetNoTouch)},
		"client|pause":        {run: func(c *conn, a [][]byte) { c.srv.pause.cmdPause(&c.Writer, a) }},
		"client|reply":        {run: onSession((*session.Session).SetReply)},
		"client|setinfo":      {run: onSession((*session.Session).SetInfo)},
		"client|setname":      {run: onSession((*session.Session).SetName)},
		"client|tracking":     {run: func(c *conn, a [][]byte) { c.tracker.ClientTracking(&c.Writer, a) }},
		"client|trackinginfo": {run: func(c *conn, _ [][]byte) { c.tracker.ClientTrackingInfo(&c.Writer) }},
		"client|unblock":      {run: func(c *conn, a [][]byte) { c.srv.clients.ClientUnblock(&c.Writer, a) }},
		"client|unpause":      {run: func(c *conn, _ [][]byte) { c.srv.pause.lift(); c.OK() }},
		"ping":                {run: (*conn).cmdPing, mode: whileSubscribed | repliesEarly},
		"echo":                {run: func(c *conn, a [][]byte) { c.Bulk(a[1]) }, mode: repliesEarly},
		"quit":                {run: func(c *conn, _ [][]byte) { c.quit = true; c.OK() }, mode: whileSubscribed | notQueued},
		"reset":               {run: (*conn).cmdReset, mode: whileSubscribed | notQueued},
		"hello":               {run: func(c *conn, a [][]byte) { c.Hello(a); c.updateProto() }, mode: notInMulti},
		"auth":                {run: onSession((*session.Session).Auth)},
		"select":              {run: (*conn).cmdSelect},
		"readonly":            {run: func(c *conn, _ [][]byte) { c.SetReadOnly(true) }},
		"readwrite":           {run: func(c *conn, _ [][]byte) { c.SetReadOnly(false) }},
	}
}

// transactionCommands returns the handlers for MULTI and its relatives. EXEC decides by itself
// whether the pending batch must run first (flushesItself).
func transactionCommands() handlers {
	return handlers{
		"exec":    {run: (*conn).cmdExec, mode: notQueued | flushesItself},
		"multi":   {run: (*conn).cmdMulti, mode: notQueued | repliesEarly},
		"discard": {run: (*conn).cmdDiscard, mode: notQueued | repliesEarly},
		"watch":   {run: (*conn).cmdWatch, mode: notQueued},
		"unwatch": {run: (*conn).cmdUnwatch, mode: repliesEarly},
	}
}

func pubsubCommands() handlers {
	subscribe := func(k pubsub.Kind) func(*conn, [][]byte) {
		return func(c *conn, a [][]byte) { c.subscribe(k, a[1:]) }
	}
	unsubscribe := func(k pubsub.Kind) func(*conn, [][]byte) {
		return func(c *conn, a [][]byte) {
			c.subs.Unsubscribe(&c.Writer, k, a[1:])
			c.subscribed.Store(c.subs.Total() > 0)
			// As in Redis, the confirmations are sent even after CLIENT REPLY OFF.
			if c.Mode != session.ReplyOn && c.writeOutput() != nil {
				c.quit = true
			}
		}
	}
	// onHub adapts a subcommand of PUBSUB. Its last argument hides channels that the client may not see.
	onHub := func(f func(*pubsub.Hub, *resp.Writer, [][]byte, bool, func([]byte) bool), shard bool) func(*conn, [][]byte) {
		return func(c *conn, a [][]byte) { f(c.srv.hub, &c.Writer, a, shard, c.seesText) }
	}
	const ordinaryChannels, shardChannels = false, true
	return handlers{
		"subscribe":            {run: subscribe(pubsub.Channel), mode: whileSubscribed},
		"unsubscribe":          {run: unsubscribe(pubsub.Channel), mode: whileSubscribed},
		"psubscribe":           {run: subscribe(pubsub.Pattern), mode: whileSubscribed},
		"punsubscribe":         {run: unsubscribe(pubsub.Pattern), mode: whileSubscribed},
		"ssubscribe":           {run: subscribe(pubsub.Shard), mode: whileSubscribed},
		"sunsubscribe":         {run: unsubscribe(pubsub.Shard), mode: whileSubscribed},
		"publish":              {run: func(c *conn, a [][]byte) { c.publish(a, ordinaryChannels) }},
		"spublish":             {run: func(c *conn, a [][]byte) { c.publish(a, shardChannels) }},
		"pubsub|channels":      {run: onHub((*pubsub.Hub).PubSubChannels, ordinaryChannels)},
		"pubsub|help":          {run: replyOnly(pubsub.Help)},
		"pubsub|numpat":        {run: func(c *conn, _ [][]byte) { c.srv.hub.PubSubNumPat(&c.Writer) }},
		"pubsub|numsub":        {run: onHub((*pubsub.Hub).PubSubNumSub, ordinaryChannels)},
		"pubsub|shardchannels": {run: onHub((*pubsub.Hub).PubSubChannels, shardChannels)},
		"pubsub|shardnumsub":   {run: onHub((*pubsub.Hub).PubSubNumSub, shardChannels)},
	}
}

// cmdPing implements PING [message]. A RESP2 subscriber gets the reply in the form of a message.
func (c *conn) cmdPing(args [][]byte) {
	if len(args) > 2 {
		c.Fail(resp.MsgWrongArity("ping"))
		return
	}
	switch {
	case c.subs.Total() > 0 && c.Proto == resp.RESP2:
		c.Array(2)
		c.BulkString("pong")
		if len(args) == 1 {
			c.BulkString("")
			return
		}
		c.Bulk(args[1])
	case len(args) == 1:
		c.Out = append(c.Out, "+PONG\r\n"...)
	default:
		c.Bulk(args[1])
	}
}

// cmdReset implements RESET, which restores the initial state of the connection.
func (c *conn) cmdReset([][]byte) {
	c.multi.reset()
	c.subs.Leave()
	c.subscribed.Store(false)
	c.srv.tracking.TurnOff(c.tracker)
	c.srv.monitors.leave(c)
	c.monitoring.Store(false)
	c.Reset()
	c.updateProto()
	c.Status("RESET")
}

// clientKill implements CLIENT KILL. A client that kills itself still gets the reply.
func (c *conn) clientKill(args [][]byte) {
	c.updateInfo()
	if c.srv.clients.ClientKill(&c.Writer, c, args) {
		c.quit = true
	}
}

// subscribe adds subscriptions. It first writes the earlier replies, because confirmations and
// messages bypass c.Out and would overtake them.
func (c *conn) subscribe(k pubsub.Kind, names [][]byte) {
	if c.writeOutput() != nil {
		c.quit = true
		return
	}
	c.subscribed.Store(true)
	c.subs.Subscribe(k, names)
}

// publish implements PUBLISH, or SPUBLISH if shard is set.
func (c *conn) publish(args [][]byte, shard bool) {
	c.awaitPause(true /* write */)
	n, err := c.srv.publishToCluster(c.ctx, args[1], args[2], shard)
	if err != nil {
		c.Fail(resp.ErrorText(err))
		return
	}
	c.Int(n)
}

// cmdMonitor implements MONITOR, after which the client receives all commands that this node runs.
func (c *conn) cmdMonitor([][]byte) {
	if c.writeOutput() != nil { // earlier replies go first, because join pushes the reply like a message
		c.quit = true
		return
	}
	c.monitoring.Store(true)
	c.srv.monitors.join(c)
}

// showToMonitors sends a command to the clients of MONITOR, with passwords redacted. As in Redis,
// administrative commands are not shown.
func (c *conn) showToMonitors(cmd *command, args [][]byte) {
	if cmd.Is(spec.Admin) {
		return
	}
	if c.monitoring.Load() { // a monitoring client gets the reply to its own command first
		c.flushBatch()
		if c.writeOutput() != nil {
			c.quit = true
		}
	}
	c.srv.monitors.show(time.Now(), c.DB, c.Addr, session.Redact(cmd.Name, args))
}

func (c *conn) cmdSelect(args [][]byte) {
	db, ok := parseDB(args[1])
	switch {
	case ok:
		c.DB = db
		c.OK()
	case isInt(args[1]):
		c.Fail("ERR DB index is out of range")
	default:
		c.Fail(resp.MsgNotInteger)
	}
}

// parseDB parses the number of a database.
func parseDB(b []byte) (uint8, bool) {
	n, err := strconv.Atoi(string(b))
	if err != nil || n < 0 || n >= engine.Databases {
		return 0, false
	}
	return uint8(n), true
}

func isInt(b []byte) bool {
	_, err := strconv.ParseInt(string(b), 10, 32)
	return err == nil
}

// publishToCluster delivers a message to the subscribers on all nodes and returns their number.
func (s *Server) publishToCluster(ctx context.Context, channel, payload []byte, shard bool) (int64, error) {
	return s.cfg.Store.Publish(ctx, pubsub.Envelope(channel, shard), payload)
}
