package engine

import (
	"errors"

	"pingd/kv/lua"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// While a script runs, the interpreter counts its cost, including the cost of its commands. The
// methods in this file keep the meter of the Call in step with that count. The meter holds the
// steps and bytes that the running command or transaction has used. h.before is the meter's reading
// when the script began, so the current reading is h.before plus the interpreter's count.

// beginCounting returns the budget of the script that is about to run, or the zero Cost if there is
// no budget.
func (h *scriptHost) beginCounting() lua.Cost {
	m := &h.call.meter
	if !m.hasBudget() {
		return lua.Cost{}
	}
	h.call.checkBudget()
	h.before.steps, h.before.bytes = m.steps, m.bytes
	return m.remaining()
}

// updateMeter sets the meter to the interpreter's count.
func (h *scriptHost) updateMeter() {
	spent := h.call.runtime.Spent()
	h.call.meter.steps = h.before.steps + int64(spent.Steps)
	h.call.meter.bytes = h.before.bytes + int64(spent.Bytes)
}

// endCounting charges for the finished script, and aborts if it has exceeded the budget.
func (h *scriptHost) endCounting() {
	c := h.call
	if !c.meter.hasBudget() {
		return
	}
	if c.meter.exceeded != "" { // exceeded by one of the script's commands
		c.abort(c.meter.exceeded)
	}
	h.updateMeter()
	c.abortIfInterpreterExceeded()
}

// abortIfInterpreterExceeded aborts if the code that the interpreter ran last exceeded its budget.
func (c *Call) abortIfInterpreterExceeded() {
	switch err := c.runtime.Exceeded(); {
	case errors.Is(err, lua.ErrSteps):
		c.abort(msgScriptSteps)
	case errors.Is(err, lua.ErrMemory):
		c.abort(msgMemory)
	}
}

// beginCommand must precede each command of the script. It returns the size limit for the reply. A
// node may hold replyCopies copies of a reply, and all of them must fit into the remaining budget.
func (h *scriptHost) beginCommand() (replyLimit int) {
	if !h.call.meter.hasBudget() {
		return scriptReplyMax
	}
	h.updateMeter()
	return min(scriptReplyMax, h.call.meter.remaining().Bytes/replyCopies+1)
}

// keptArguments is how many bytes of a command's arguments its events may keep in memory. The
// interpreter puts short arguments in one allocation, which a single key keeps alive.
const keptArguments = 1024

// endCommand returns the cost of the command that the script has just run, which is the amount by
// which the meter is now ahead of the interpreter's count.
func (h *scriptHost) endCommand(cmd *spec.Command, args [][]byte) lua.Cost {
	c, m := h.call, &h.call.meter
	if !m.hasBudget() {
		return lua.Cost{Steps: c.work * workSteps}
	}
	if c.TooLarge() {
		if m.remaining().Bytes/replyCopies < scriptReplyMax { // the budget was the tighter limit
			c.abort(msgMemory)
		}
		c.charge(int(m.Steps / 4)) // the command may have gone through a value of any size
	}
	if cmd != nil && cmd.Is(spec.Write) {
		m.bytes += int64(min(sizeOfArguments(args), keptArguments))
	}
	c.settleCost()
	spent := c.runtime.Spent()
	return lua.Cost{Steps: int(m.steps-h.before.steps) - spent.Steps, Bytes: int(m.bytes-h.before.bytes) - spent.Bytes}
}

// runFunction runs function i of a library. It also charges for loading the library, unless this
// log entry has already paid for that and the function has left the library's state unchanged.
func (h *scriptHost) runFunction(lib *lua.Library, i int, call lua.Call) {
	c := h.call
	first := c.chargeCompilation(lib, len(lib.Source))
	var load lua.Cost
	changed := false
	h.run(call, func(call lua.Call, out *resp.Writer) {
		load, changed = c.interpreter().RunFunction(lib, i, call, out)
	})
	if first || changed {
		c.charge(load.Steps)
	}
}

// registerWithinBudget calls lua.Runtime.Register and charges for it. It must precede the command's
// first change.
func (c *Call) registerWithinBudget(lib *lua.Library, maxSteps int) (steps int, err error) {
	if !c.meter.hasBudget() {
		return c.interpreter().Register(lib, maxSteps, lua.Cost{})
	}
	c.chargeCompilation(lib, len(lib.Source))
	steps, err = c.interpreter().Register(lib, maxSteps, lua.Cost{Steps: maxSteps, Bytes: c.meter.remaining().Bytes})
	c.abortIfInterpreterExceeded()
	c.require(steps, c.runtime.Spent().Bytes)
	return steps, err
}
