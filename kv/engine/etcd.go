package engine

import (
	"strconv"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/mvcc"
	"pingd/kv/spec"
)

// etcdCommands carry the requests of etcd's API, whose keyspace is implemented by package mvcc.
var etcdCommands = commandFuncs{
	"pingd.etcd":   cmdEtcd,
	"pingd.extend": cmdExtend,
}

var (
	etcdCommand = spec.Named("pingd.etcd")
	etcdWord    = []byte("PINGD.ETCD")

	// emptyEtcd is the view of an engine that has no etcd keyspace.
	emptyEtcd = mvcc.New().View()
)

// EtcdCommand returns the command that carries req in the log: PINGD.ETCD payload. Its reply is a
// bulk string that mvcc.DecodeResponse reads, or an ordinary error reply if admission refuses it (OOM,
// MISCONF). A request that exceeds the budget fails with mvcc.ErrTooMuchWork.
func EtcdCommand(req *mvcc.Request) Command {
	return Command{Proto: 2, Spec: etcdCommand, Args: [][]byte{etcdWord, mvcc.AppendRequest(nil, req)}}
}

// Etcd returns the etcd keyspace as of the last applied entry, without locking. It is never nil: a
// cluster that has never used the keyspace has an empty view at revision 1.
func (e *Engine) Etcd() *mvcc.View { return e.etcdView.Load() }

// OnEtcdChange sets a function that is called, without locks, after an entry or Restore has changed
// the result of Etcd. It must not block. Set it before the first Apply.
func (e *Engine) OnEtcdChange(fn func()) { e.onEtcdChange = fn }

// publishEtcd makes the current state the result of Etcd, and reports whether that is a change. The
// caller holds the store's write lock.
func (e *Engine) publishEtcd() bool {
	view := emptyEtcd
	if etcd := e.store.Etcd; etcd != nil {
		view = etcd.Keys.View()
	}
	return e.etcdView.Load() != view && e.etcdView.Swap(view) != view
}

// cmdEtcd implements PINGD.ETCD payload, which applies an encoded mvcc.Request and replies with the
// encoded response.
func cmdEtcd(c *Call) {
	if !c.mayChangeEtcd() {
		return
	}
	var response *mvcc.Response
	req, err := mvcc.DecodeRequest(c.Args[1])
	if err == nil {
		response, err = c.applyEtcd(req)
	}
	c.Bulk(mvcc.AppendResponse(make([]byte, 0, 32), response, err))
}

// mayChangeEtcd reports whether the running command may change the etcd keyspace, and otherwise
// replies with an error. A savepoint cannot roll that keyspace back, and the bridge is up to date only
// between top-level commands, so the command must not run within another one.
func (c *Call) mayChangeEtcd() bool {
	switch {
	case c.nesting > 0 || c.inTransaction || c.inScript || c.Store.InSavepoint():
		c.Fail("ERR '" + c.Spec.Name + "' cannot run within a transaction, a script or another command")
	case !c.actsAsOperator():
		c.Fail("NOPERM this user has no permissions to run the '" + c.Spec.Name + "' command")
	default:
		return true
	}
	return false
}

// applyEtcd applies a request to the etcd keyspace and to the bridged keys in database 0. The first
// request that changes anything creates the keyspace.
func (c *Call) applyEtcd(req *mvcc.Request) (*mvcc.Response, error) {
	if c.Store.Etcd == nil {
		etcd := keyspace.NewEtcd(mvcc.New(), c.term)
		empty := etcd.Keys.View()
		c.Store.Etcd = etcd
		defer func() {
			if etcd.Keys.View() == empty {
				c.Store.Etcd = nil
			}
		}()
	}
	switch {
	case req.Configure != nil:
		return c.configureEtcd(req)
	case req.Load != nil:
		return c.loadEtcd(req)
	}
	keys := c.Store.Etcd.Keys
	before := keys.Peek().Revision()
	response, err := keys.Apply(c.etcdEnv(), req)
	c.copyToRedis(before)
	return response, err
}

// etcdEnv returns the time, the random numbers and the budget of the running command.
func (c *Call) etcdEnv() mvcc.Env { return mvcc.Env{Now: c.Now, Random: c.Random, Afford: c.afford} }

// afford counts work and memory before they are spent, and reports whether they are within the budget.
// Unlike require, it does not abort the command.
func (c *Call) afford(steps, bytes int64) bool {
	m := &c.meter
	if !m.hasBudget() {
		return true
	}
	m.steps += steps
	if m.steps > m.Steps || m.bytes+m.temporary+bytes > m.Bytes {
		return false
	}
	m.bytes += bytes
	return true
}

// extendLeasesForTerm gives every etcd lease its full TTL again if the entry is the first of a Raft
// term, as a new leader of etcd does. Nobody can renew a lease while there is no leader, so otherwise
// an outage would end all locks at once. It must precede the expiry of leases.
//
// A term counts as handled only once one of its entries has advanced log time. Some entries carry the
// old log time, and the leases would then expire with the entry after them. Terms are compared for
// equality, because an offline recovery may number them anew.
func (c *Call) extendLeasesForTerm(timeAdvanced bool) {
	etcd := c.Store.Etcd
	if c.term == 0 || c.term == etcd.Term {
		return
	}
	etcd.Keys.ExtendLeases(c.Now)
	if timeAdvanced {
		etcd.Term = c.term
	}
}

// ForgetTerm makes the next entry count as the first of a new term, whatever its Stamp.Term is. It
// changes replicated state, so it is only for an offline recovery that is about to write a snapshot.
func (e *Engine) ForgetTerm() {
	e.store.Lock()
	defer e.store.Unlock()
	if etcd := e.store.Etcd; etcd != nil {
		etcd.Term = 0
	}
}

// maintainEtcd expires leases and compacts the history. It follows removeExpired, whose removals it
// first copies to the etcd keyspace.
func (c *Call) maintainEtcd() {
	c.settleBridge()
	keys := c.Store.Etcd.Keys
	if due, ok := keys.NextDue(); !ok || due > c.Now {
		keys.Maintain(c.Now) // it may compact, but no lease is due
		return
	}
	before := keys.View()
	keys.Maintain(c.Now)
	c.copyExpiriesToRedis(before)
}

// ExtendCommand returns the command that gives every etcd lease its full TTL from the time now.
func ExtendCommand(now int64) Command {
	return Command{Proto: 2, Args: [][]byte{[]byte("PINGD.EXTEND"), strconv.AppendInt(nil, now, 10)}}
}

// cmdExtend implements PINGD.EXTEND ms. See Engine.LeaseExtensions.
func cmdExtend(c *Call) {
	now, ok := c.ArgInt(1)
	if !ok || !c.mayChangeEtcd() {
		return
	}
	if etcd := c.Store.Etcd; etcd != nil {
		etcd.Keys.ExtendLeases(now)
	}
	c.OK()
}
