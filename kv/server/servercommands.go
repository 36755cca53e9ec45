package server

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"pingd/kv/resp"
	"pingd/kv/server/settings"
)

// serverCommands returns the handlers for the commands that describe, configure or save the node.
// replyOnly and argsOnly adapt functions that do not need the connection.
func serverCommands() handlers {
	getKeys := func(withFlags bool) func(*conn, [][]byte) {
		return func(c *conn, a [][]byte) { replyGetKeys(&c.Writer, a, withFlags) }
	}
	return handlers{
		"command":                 {run: replyOnly(replyCommands)},
		"command|count":           {run: replyOnly(replyCommandCount)},
		"command|docs":            {run: argsOnly(replyCommandDocs)},
		"command|getkeys":         {run: getKeys(false /* withFlags */)},
		"command|getkeysandflags": {run: getKeys(true /* withFlags */)},
		"command|help":            {run: replyOnly(replyCommandHelp)},
		"command|info":            {run: argsOnly(replyCommandInfo)},
		"command|list":            {run: argsOnly(replyCommandList)},
		"config|get":              {run: func(c *conn, a [][]byte) { c.srv.settings.ConfigGet(&c.Writer, a) }},
		"config|help":             {run: replyOnly(settings.Help)},
		"config|resetstat":        {run: func(c *conn, _ [][]byte) { c.srv.resetStats(); c.OK() }},
		"config|rewrite":          {run: func(c *conn, _ [][]byte) { c.Fail("ERR The server is running without a config file") }},
		"config|set":              {run: (*conn).configSet},
		"info":                    {run: (*conn).cmdInfo},
		"role":                    {run: func(c *conn, _ [][]byte) { replyRole(&c.Writer, c.srv.cfg.Store) }},
		"time":                    {run: replyOnly(replyTime)},
		"lastsave":                {run: func(c *conn, _ [][]byte) { c.Int(c.srv.lastSave(c.srv.cfg.Store.Status())) }},
		"save":                    {run: (*conn).cmdSave},
		"bgsave":                  {run: (*conn).bgSave},
		"bgrewriteaof":            {run: (*conn).bgRewriteAOF},
		"replicaof":               {run: (*conn).replicaOf},
		"slaveof":                 {run: (*conn).replicaOf},
		"replconf":                {run: (*conn).replConf},
		"psync":                   {run: replyOnly(refuseReplica)},
		"sync":                    {run: (*conn).sendRDB},
		"wait":                    {run: (*conn).cmdWait},
		"waitaof":                 {run: (*conn).cmdWaitAOF},
		"monitor":                 {run: (*conn).cmdMonitor, mode: notInMulti},
		"lolwut":                  {run: replyOnly(replyLolwut)},
	}
}

// adminCommands returns the handlers for the diagnostic commands. slow and spikes pass the server's
// slow log or latency monitor to a handler.
func adminCommands() handlers {
	slow := func(f func(*slowLog, *conn, [][]byte)) func(*conn, [][]byte) {
		return func(c *conn, a [][]byte) { f(c.srv.slowLog, c, a) }
	}
	spikes := func(f func(*latencyMonitor, *resp.Writer, [][]byte)) func(*conn, [][]byte) {
		return func(c *conn, a [][]byte) { f(&c.srv.latency, &c.Writer, a) }
	}
	return handlers{
		"commandlog|get":      {run: (*conn).commandLogGet},
		"commandlog|help":     {run: replyOnly(commandLogHelp)},
		"commandlog|len":      {run: (*conn).commandLogLen},
		"commandlog|reset":    {run: (*conn).commandLogReset},
		"slowlog|get":         {run: slow(func(l *slowLog, c *conn, a [][]byte) { l.replyGet(&c.Writer, a, c.seesText) })},
		"slowlog|help":        {run: replyOnly(slowlogHelp)},
		"slowlog|len":         {run: slow(func(l *slowLog, c *conn, _ [][]byte) { c.Int(int64(l.len())) })},
		"slowlog|reset":       {run: slow(func(l *slowLog, c *conn, _ [][]byte) { l.reset(); c.OK() })},
		"latency|doctor":      {run: func(c *conn, _ [][]byte) { c.srv.latency.replyDoctor(&c.Writer) }},
		"latency|graph":       {run: spikes((*latencyMonitor).replyGraph)},
		"latency|help":        {run: replyOnly(latencyHelp)},
		"latency|histogram":   {run: (*conn).latencyHistogram},
		"latency|history":     {run: spikes((*latencyMonitor).replyHistory)},
		"latency|latest":      {run: func(c *conn, _ [][]byte) { c.srv.latency.replyLatest(&c.Writer) }},
		"latency|reset":       {run: spikes((*latencyMonitor).replyReset)},
		"memory|doctor":       {run: replyOnly(memoryDoctor)},
		"memory|help":         {run: replyOnly(memoryHelp)},
		"memory|malloc-stats": {run: replyOnly(memoryMallocStats)},
		"memory|purge":        {run: replyOnly(memoryPurge)},
		"memory|stats":        {run: func(c *conn, _ [][]byte) { memoryStats(&c.Writer, c.srv.cfg.Store.Engine().Stats()) }},
		"module|help":         {run: replyOnly(moduleHelp)},
		"module|list":         {run: func(c *conn, _ [][]byte) { c.Array(0) }},
		"module|load":         {run: replyOnly(refuseModule)},
		"module|loadex":       {run: replyOnly(refuseModule)},
		"module|unload":       {run: replyOnly(refuseModule)},
		"debug":               {run: (*conn).cmdDebug, mode: notQueued},
	}
}

func scriptCommands() handlers {
	return handlers{
		"function|help":  {run: replyOnly(functionHelp)},
		"function|kill":  {run: func(c *conn, _ [][]byte) { c.srv.scripts.kill(&c.Writer, true /* function */) }},
		"function|stats": {run: (*conn).functionStats},
		"script|debug":   {run: argsOnly(refuseScriptDebug)},
		"script|help":    {run: replyOnly(scriptHelp)},
		"script|kill":    {run: func(c *conn, _ [][]byte) { c.srv.scripts.kill(&c.Writer, false /* function */) }},
	}
}

// replyTime implements TIME.
func replyTime(w *resp.Writer) {
	now := time.Now()
	w.Array(2)
	w.BulkString(itoa(now.Unix()))
	w.BulkString(itoa(int64(now.Nanosecond() / 1000)))
}

// replyLolwut implements LOLWUT.
func replyLolwut(w *resp.Writer) {
	w.Verbatim("pingd " + programVersion() + ", with the behaviour of Redis ver. " + resp.RedisVersion + "\n")
}

// configSet implements CONFIG SET. It first checks maxclients against the limit on open files,
// which package settings does not know.
func (c *conn) configSet(args [][]byte) {
	if limit := c.srv.cfg.MaxClientsLimit; limit > 0 {
		for i := 2; i+1 < len(args); i += 2 {
			n, err := strconv.Atoi(string(args[i+1]))
			if strings.EqualFold(string(args[i]), "maxclients") && err == nil && n > limit {
				c.Fail(fmt.Sprintf("ERR CONFIG SET failed (possibly related to argument 'maxclients') - "+
					"The operating system is not able to handle the specified number of clients, try with %d", limit))
				return
			}
		}
	}
	c.srv.settings.ConfigSet(&c.Writer, args)
	c.reader.SetLimits(c.inputLimits())
}

// latencyHistogram implements LATENCY HISTOGRAM [command ...]. A container command selects all its
// subcommands.
func (c *conn) latencyHistogram(args [][]byte) {
	selected := func(*command) bool { return true }
	if len(args) > 2 {
		selected = func(cmd *command) bool {
			for _, a := range args[2:] {
				if name := strings.ToLower(string(a)); cmd.Name == name || strings.HasPrefix(cmd.Name, name+"|") {
					return true
				}
			}
			return false
		}
	}
	tracks := c.srv.settings.Get("latency-tracking") == "yes"
	var list []namedHistogram
	for _, cmd := range c.srv.table {
		if tracks && selected(cmd) {
			list = append(list, namedHistogram{name: cmd.Name, histogram: &cmd.durations})
		}
	}
	replyHistograms(&c.Writer, list)
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
