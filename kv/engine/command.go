package engine

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// Databases is the number of databases, as in Redis's default configuration.
const Databases = keyspace.Databases

// Stamp is the context that the leader attaches to a batch of commands, so that every replica
// computes the same result. The engine reads no clock and has no other source of randomness.
type Stamp struct {
	UnixMilli int64  // the leader's clock; log time never goes back (see Engine.Now)
	Seed      uint64 // for commands that choose at random
	Level     uint8  // the log format version of the entry (see spec.Level); 0 means the newest
	Budget    Budget // ignored before BudgetLevel

	// Term is the Raft term of the entry, or 0 if it is unknown. It is not encoded in the entry. The
	// first entry of a new term extends the leases of the etcd keyspace.
	Term uint64
}

// maxMemory returns the leader's limit for the data, or 0 if the entry has none.
func (s *Stamp) maxMemory() int64 {
	if s.level() < BudgetLevel {
		return 0
	}
	return s.Budget.MaxMemory
}

func (s *Stamp) level() uint8 {
	if s.Level == 0 {
		return spec.Level
	}
	return s.Level
}

// Command is one client command, or one transaction, as it travels in the log.
// Exactly one of Args, Txn and Literal is set.
type Command struct {
	DB    uint8    // selected database, below Databases
	Proto uint8    // protocol version of the reply: 2 or 3
	Args  [][]byte // name and arguments as the client sent them; not retained by the engine

	Spec *spec.Command // the command that Args name, if already looked up; see Resolve

	// Once is the parsed form of Args if they are ONCE token ms command [arg ...]. Like Spec, it is
	// derived from Args and is not stored in the log. SetArgs sets it; read it with ResolveOnce.
	Once *Once

	Txn *Txn // MULTI ... EXEC

	// Literal is an encoded reply, which is appended as it is. Within a Txn it stands in for a
	// command that package server has run, such as CLIENT or CONFIG.
	Literal []byte

	// Client is copied to the events of the command (Event.Client) and has no other effect. 0 means
	// unknown.
	Client uint64

	// Rights restricts the command, and the commands of its script, to the permissions of a user.
	// Empty means unrestricted. acl.ApplicationRights describes the forms.
	Rights string
}

// Resolve returns the command that Args name, or nil if it is unknown. It looks the command up
// unless Spec is set.
func (c *Command) Resolve() *spec.Command {
	if c.Spec == nil {
		return spec.Find(c.Args)
	}
	return c.Spec
}

// SetArgs sets Args and the fields that are derived from them. cmd must be spec.Find(args).
func (c *Command) SetArgs(cmd *spec.Command, args [][]byte) {
	c.Args, c.Spec, c.Once = args, cmd, nil
	c.Once = c.ResolveOnce()
}

// Once is a parsed call of ONCE, which runs a command at most once per token.
type Once struct {
	Token []byte
	TTL   []byte // milliseconds for which the reply is kept; validated when the command runs

	// Inner is the command to run. It has the database, protocol, client and rights of the call.
	Inner Command
}

// ResolveOnce returns the parsed call if the command is ONCE with a valid number of arguments, and
// nil otherwise. It parses Args unless Once is set.
func (c *Command) ResolveOnce() *Once {
	if c.Once != nil {
		return c.Once
	}
	cmd := c.Resolve()
	if cmd == nil || !cmd.Is(spec.TakesToken) || !cmd.ArityOK(len(c.Args)) {
		return nil
	}
	once := &Once{Token: c.Args[1], TTL: c.Args[2], Inner: *c}
	once.Inner.Args = cmd.Unwrap(c.Args)
	once.Inner.Spec = spec.Find(once.Inner.Args)
	return once
}

// WithoutOnce returns the command that ONCE runs, or c itself if it is any other command.
func (c *Command) WithoutOnce() *Command {
	if once := c.ResolveOnce(); once != nil {
		return &once.Inner
	}
	return c
}

// Txn is a MULTI ... EXEC block. Its reply is one array with a reply for each
// command, or a null array when a watched key has changed.
type Txn struct {
	Watch []Watch
	Cmds  []Command // no nested Txn
}

// Watch names a key and the version it had when WATCH was called
// (Engine.Version).
type Watch struct {
	DB      uint8
	Key     []byte
	Version uint64
}

// maxReply is the largest reply in bytes: the longest string plus its header. All commands of one
// Apply share this limit, because every node builds their replies, and a node that ran out of
// memory would do so again each time it replayed its log.
const maxReply = 512<<20 + 64<<10

// Replies collects encoded replies one after another: reply i is
// Buf[Ends[i-1]:Ends[i]], with Ends[-1] read as 0. Its zero value is empty.
type Replies struct {
	Buf  []byte
	Ends []int

	// Limit is the maximum length of Buf. If it is 0, each Apply and each command of a Read may add
	// maxReply bytes.
	Limit int
	// ReadLimit, if not 0, is a lower Limit for the replies of Read.
	ReadLimit int
	// Cut is set if a reply exceeded the limit and was replaced by an error.
	Cut bool
}

// At returns reply i, a slice of Buf.
func (r *Replies) At(i int) []byte {
	start := 0
	if i > 0 {
		start = r.Ends[i-1]
	}
	return r.Buf[start:r.Ends[i]]
}

// Len returns the number of replies.
func (r *Replies) Len() int { return len(r.Ends) }

func (r *Replies) limit() int {
	if r.Limit > 0 {
		return r.Limit
	}
	return len(r.Buf) + maxReply
}

// Applied returns how many of the replies from index i on belong to commands that ran. The
// remaining replies are empty, because their commands were postponed (see Budget).
func (r *Replies) Applied(i int) int {
	end := r.Len()
	for end > i && len(r.At(end-1)) == 0 {
		end--
	}
	return end - i
}

// End marks the end of the reply appended to Buf last.
func (r *Replies) End() { r.Ends = append(r.Ends, len(r.Buf)) }

// AddError appends an error reply.
func (r *Replies) AddError(text string) {
	r.Buf = resp.AppendError(r.Buf, text)
	r.End()
}

// Reset removes all replies and keeps the memory.
func (r *Replies) Reset() { r.Buf, r.Ends, r.Cut = r.Buf[:0], r.Ends[:0], false }
