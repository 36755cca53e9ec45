package engine

import (
	"errors"

	"pingd/kv/lua"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// While a script runs, the interpreter counts its cost, that of its commands included. The
// methods here keep the meter of the Call in step with that count.

// beginCounting returns the budget of the script that is about to run; zero if there is none.
func (h *scriptHost) beginCounting() lua.Cost {
	m := &h.c.meter
	if !m.on() {
		return lua.Cost{}
	}
	h.c.checkBudget()
	h.before.steps, h.before.bytes = m.steps, m.bytes
	return m.left()
}

// updateMeter sets the meter to what the interpreter has counted.
func (h *scriptHost) updateMeter() {
	spent := h.c.runtime.Spent()
	h.c.meter.steps = h.before.steps + int64(spent.Steps)
	h.c.meter.bytes = h.before.bytes + int64(spent.Bytes)
}

// endCounting counts the script that has ended, and aborts if it has exceeded the budget.
func (h *scriptHost) endCounting() {
	c := h.c
	if !c.meter.on() {
		return
	}
	if c.meter.exceeded != "" { // by one of its commands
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

// beginCommand precedes a command of the script, and returns the size that its reply may have.
func (h *scriptHost) beginCommand() (replyLimit int) {
	if !h.c.meter.on() {
		return scriptReplyMax
	}
	h.updateMeter()
	return min(scriptReplyMax, h.c.meter.left().Bytes/replyCopies+1)
}

// keptArguments is how many bytes of a command's arguments its events may keep in memory: the
// interpreter allocates short arguments side by side.
const keptArguments = 1024

// endCommand returns the cost of the command that the script has just run.
func (h *scriptHost) endCommand(cmd *spec.Command, args [][]byte) lua.Cost {
	c, m := h.c, &h.c.meter
	if !m.on() {
		return lua.Cost{Steps: c.work * workSteps}
	}
	if c.TooLarge() {
		if m.left().Bytes/replyCopies < scriptReplyMax {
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

// runFunction runs a function of a library, and counts what the library itself costs.
func (h *scriptHost) runFunction(lib *lua.Library, i int, call lua.Call) {
	c := h.c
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

// registerWithinBudget is lua.Runtime.Register. It must precede the command's first change.
func (c *Call) registerWithinBudget(lib *lua.Library, most int) (steps int, err error) {
	if !c.meter.on() {
		return c.interpreter().Register(lib, most, lua.Cost{})
	}
	c.chargeCompilation(lib, len(lib.Source))
	steps, err = c.interpreter().Register(lib, most, lua.Cost{Steps: most, Bytes: c.meter.left().Bytes})
	c.abortIfInterpreterExceeded()
	c.require(steps, c.runtime.Spent().Bytes)
	return steps, err
}
