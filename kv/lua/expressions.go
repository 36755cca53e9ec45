package lua

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

// This file compiles expressions into Go closures that take the frame of the running function.
// c.steps collects the cost of the current statement. In the syntax tree, Comma3Expr is "...", and
// AdjustRet marks a call or "..." that parentheses cut to one value.

// exprList compiles a list of expressions. The last expression may yield any number of values.
func (c *compiler) exprList(exprs []ast.Expr) evaluateAll {
	n := len(exprs)
	if n == 0 {
		return func(_ *frame, list []value) []value { return list }
	}
	c.steps += n
	last := c.multiValueExpr(exprs[n-1])
	if last != nil {
		n--
	}
	single := make([]evaluate, n)
	for i := range single {
		single[i] = c.expr(exprs[i])
	}
	return func(f *frame, list []value) []value {
		for _, e := range single {
			list = append(list, e(f))
		}
		if last != nil {
			list = last(f, list)
		}
		return list
	}
}

// multiValueExpr compiles a call or "..." so that it yields all its values. It returns nil for an
// expression that always has exactly one value.
func (c *compiler) multiValueExpr(e ast.Expr) evaluateAll {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		if !e.AdjustRet {
			c.enter(e)
			_, all := c.call(e, false /* discards */)
			c.depth--
			return func(f *frame, list []value) []value {
				results := all(f)
				f.runtime.chargeExtra(len(results) / 4)
				return append(list, results...)
			}
		}
	case *ast.Comma3Expr:
		if !e.AdjustRet {
			c.checkVariadic(e)
			return func(f *frame, list []value) []value {
				f.runtime.charge(len(f.varargs))
				return append(list, f.varargs...)
			}
		}
	}
	return nil
}

func (c *compiler) checkVariadic(e ast.Expr) {
	if !c.variadic {
		c.fail(e, "cannot use '...' outside a vararg function near '...'")
	}
}

// expr compiles an expression for its first value.
func (c *compiler) expr(e ast.Expr) evaluate {
	c.enter(e)
	defer func() { c.depth-- }()
	switch e := e.(type) {
	case *ast.NilExpr:
		return constant(nil)
	case *ast.TrueExpr:
		return constant(true)
	case *ast.FalseExpr:
		return constant(false)
	case *ast.StringExpr:
		return constant(e.Value)
	case *ast.NumberExpr:
		f, ok := parseNumber(e.Value)
		if !ok {
			c.fail(e, "malformed number near '"+e.Value+"'")
		}
		return constant(f)
	case *ast.Comma3Expr:
		c.checkVariadic(e)
		return func(f *frame) value { return valueAt(f.varargs, 0) }
	case *ast.IdentExpr:
		return c.variable(e)
	case *argExpr:
		return argTable
	case *ast.FunctionExpr:
		return c.function(e, "")
	case *ast.FuncCallExpr:
		one, _ := c.call(e, false /* discards */)
		return one
	}
	c.steps++
	return c.operation(e)
}

// argTable is the value of argExpr, the implicit table arg of a vararg function. The table holds
// the extra arguments, and their number as the field n.
func argTable(f *frame) value {
	f.runtime.charge(len(f.varargs))
	f.runtime.allocate(tableBytes + itemBytes + len(f.varargs)*slotBytes)
	t := &table{list: slices.Clone(f.varargs)}
	t.trim()
	t.set("n", number(float64(len(f.varargs))))
	return t
}

func constant(v value) evaluate { return func(*frame) value { return v } }

// variable compiles the read of a variable, which is a local variable, an upvalue (a captured
// variable of an enclosing function) or a global variable.
func (c *compiler) variable(e *ast.IdentExpr) evaluate {
	v, up := c.resolve(e.Value)
	switch {
	case v != nil:
		slot := v.slot
		return func(f *frame) value {
			// A captured variable lives in a cell that closures share. v.captured is tested at run
			// time, because it is final only once the complete script has been compiled.
			if v.captured {
				return f.slots[slot].(*cell).v
			}
			return f.slots[slot]
		}
	case up >= 0:
		return func(f *frame) value { return f.fn.upvalues[up].v }
	}
	var name value = e.Value
	// keyHint caches the position in the table at which this expression last found its key.
	line, keyHint := e.Line(), new(hint)
	return func(f *frame) value {
		if x := f.runtime.globals.getHinted(name, keyHint); x != nil {
			return x
		}
		return f.runtime.index(line, f.runtime.globals, name, "")
	}
}

// describe returns the description of an expression in error messages, such as "local 'x'". It
// returns "" if the expression has no name.
func (c *compiler) describe(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.IdentExpr:
		switch v, up := c.resolve(e.Value); {
		case v != nil:
			return "local '" + e.Value + "'"
		case up >= 0:
			return "upvalue '" + e.Value + "'"
		}
		return "global '" + e.Value + "'"
	case *ast.AttrGetExpr:
		if key, ok := e.Key.(*ast.StringExpr); ok {
			return "field '" + key.Value + "'"
		}
		return "field '?'"
	}
	return ""
}

// function compiles a function literal. If self is not "", it is the name of an implicit first
// parameter.
func (c *compiler) function(e *ast.FunctionExpr, self string) evaluate {
	inner := &compiler{proto: &proto{variadic: e.ParList.HasVargs}, chunk: c.chunk, outer: c, depth: c.depth}
	if self != "" {
		inner.declare(self)
	}
	for _, name := range e.ParList.Names {
		inner.declare(name)
	}
	params := inner.locals
	inner.params = len(params)
	inner.body = inner.block(e.Stmts)
	for _, v := range params[:inner.params] {
		if v.captured {
			inner.capturedParams = append(inner.capturedParams, v.slot)
		}
	}
	p := inner.proto
	c.steps += 1 + len(p.upvalues)
	return func(f *frame) value {
		f.runtime.allocate(closureBytes + len(p.upvalues)*cellBytes)
		fn := &function{proto: p, upvalues: make([]*cell, len(p.upvalues))}
		for i, u := range p.upvalues {
			if u.local != nil {
				fn.upvalues[i] = f.slots[u.local.slot].(*cell)
			} else {
				fn.upvalues[i] = f.fn.upvalues[u.index]
			}
		}
		return fn
	}
}

// call compiles a call into two closures: one returns the first result, and all returns all
// results. discards is set if the call is a statement.
func (c *compiler) call(e *ast.FuncCallExpr, discards bool) (one evaluate, all func(f *frame) []value) {
	prepare, at := c.callOperands(e)
	at.discards = discards
	all = func(f *frame) []value {
		fn, args := prepare(f)
		return f.runtime.callAt(f, fn, args, at)
	}
	return func(f *frame) value { return valueAt(all(f), 0) }, all
}

// callOperands compiles the function and the arguments of a call. The argument slice has spare
// capacity for the callee's local variables, so that it can serve as the callee's frame.
func (c *compiler) callOperands(e *ast.FuncCallExpr) (prepare func(f *frame) (fn value, args []value), at *callSite) {
	c.steps++
	args := c.exprList(e.Args)
	n := len(e.Args) + 1
	if e.Func != nil {
		fn := c.expr(e.Func)
		at = &callSite{line: e.Line(), name: c.describe(e.Func)}
		return func(f *frame) (value, []value) {
			callee := fn(f)
			return callee, args(f, make([]value, 0, argCapacity(callee, n)))
		}, at
	}
	object, name, receiverName, line := c.expr(e.Receiver), e.Method, c.describe(e.Receiver), e.Line()
	at = &callSite{line: line, name: "method '" + name + "'"}
	return func(f *frame) (value, []value) {
		self := object(f)
		callee := f.runtime.index(line, self, name, receiverName)
		return callee, args(f, append(make([]value, 0, argCapacity(callee, n)), self))
	}, at
}

// argCapacity returns the capacity to allocate for the arguments of a call.
func argCapacity(callee value, args int) int {
	if fn, ok := callee.(*function); ok && fn.proto != nil {
		return max(args, fn.proto.slots)
	}
	return args
}

// operation compiles an operator, an index expression or a table constructor.
func (c *compiler) operation(e ast.Expr) evaluate {
	switch e := e.(type) {
	case *ast.AttrGetExpr:
		return c.indexing(e)
	case *ast.TableExpr:
		return c.constructor(e)
	case *ast.LogicalOpExpr:
		a, b, isAnd := c.expr(e.Lhs), c.expr(e.Rhs), e.Operator == "and"
		return func(f *frame) value {
			if v := a(f); isTruthy(v) != isAnd { // short circuit: a false operand of "and", or a true operand of "or"
				return v
			}
			return b(f)
		}
	case *ast.RelationalOpExpr:
		return c.comparison(e)
	case *ast.StringConcatOpExpr:
		return c.concatenation(e)
	case *ast.ArithmeticOpExpr:
		return c.arithmetic(e)
	case *ast.UnaryMinusOpExpr:
		a, name, line := c.expr(e.Expr), c.describe(e.Expr), e.Line()
		return func(f *frame) value {
			v := a(f)
			if x, ok := v.(float64); ok {
				return number(-x)
			}
			return f.runtime.arithmetic(line, operators["unary -"], v, v, name, name)
		}
	case *ast.UnaryNotOpExpr:
		a := c.expr(e.Expr)
		return func(f *frame) value { return !isTruthy(a(f)) }
	case *ast.UnaryLenOpExpr:
		a, name, line := c.expr(e.Expr), c.describe(e.Expr), e.Line()
		return func(f *frame) value {
			switch v := a(f).(type) {
			case *table:
				return number(float64(len(v.list)))
			case string:
				return number(float64(len(v)))
			default:
				f.runtime.wrongType(line, "get length of", v, name)
				return nil
			}
		}
	}
	c.fail(e, "unexpected symbol")
	return nil
}

// indexing compiles object[key].
func (c *compiler) indexing(e *ast.AttrGetExpr) evaluate {
	object, key, name, line := c.expr(e.Object), c.expr(e.Key), c.describe(e.Object), e.Line()
	if s, ok := e.Key.(*ast.StringExpr); ok {
		return constantIndex(object, s.Value, name, line)
	}
	return func(f *frame) value {
		o, k := object(f), key(f)
		if t, ok := o.(*table); ok {
			if v := t.get(k); v != nil {
				if s, ok := k.(string); ok {
					f.runtime.chargeCompare(len(s))
				}
				return v
			}
		}
		return f.runtime.index(line, o, k, name)
	}
}

// constantIndex compiles object.key.
func constantIndex(object evaluate, key, name string, line int) evaluate {
	var k value = key
	keyHint := new(hint)
	return func(f *frame) value {
		o := object(f)
		if t, ok := o.(*table); ok {
			if v := t.getHinted(k, keyHint); v != nil {
				f.runtime.chargeCompare(len(key))
				return v
			}
		}
		return f.runtime.index(line, o, k, name)
	}
}

// constructor compiles {...}.
func (c *compiler) constructor(e *ast.TableExpr) evaluate {
	var listed []ast.Expr
	var keys, values []evaluate
	for _, fd := range e.Fields {
		if fd.Key == nil {
			listed = append(listed, fd.Value)
			continue
		}
		keys, values = append(keys, c.expr(fd.Key)), append(values, c.expr(fd.Value))
	}
	list := c.exprList(listed)
	c.steps += 1 + 2*len(keys)
	line := e.Line()
	return func(f *frame) value {
		t := &table{}
		if len(listed) > 0 {
			t.list = list(f, make([]value, 0, len(listed)))
		}
		f.runtime.allocate(tableBytes + len(t.list)*slotBytes + len(keys)*itemBytes)
		t.trim()
		if len(keys) > 0 {
			t.items = make([]item, 0, len(keys))
		}
		for i := range keys {
			key, v := keys[i](f), values[i](f)
			f.runtime.checkKey(line, key)
			f.runtime.chargeKey(key)
			if n, ok := key.(float64); !ok || listIndex(n, len(listed)) == 0 { // positional fields win over explicit keys
				t.set(key, v)
			}
		}
		return t
	}
}

// concatenation compiles a chain a .. b .. c as one operation, which creates no intermediate
// strings.
func (c *compiler) concatenation(e *ast.StringConcatOpExpr) evaluate {
	var operands []evaluate
	var names []string
	var rest ast.Expr = e
	for {
		next, ok := rest.(*ast.StringConcatOpExpr)
		if !ok {
			break
		}
		operands, names = append(operands, c.expr(next.Lhs)), append(names, c.describe(next.Lhs))
		rest = next.Rhs
	}
	operands, names = append(operands, c.expr(rest)), append(names, c.describe(rest))
	c.steps += len(operands)
	line := e.Line()
	return func(f *frame) value {
		list := make([]value, len(operands))
		for i, o := range operands {
			list[i] = o(f)
		}
		return f.runtime.concat(line, list, names)
	}
}

// comparison compiles == ~= < <= > and >=.
func (c *compiler) comparison(e *ast.RelationalOpExpr) evaluate {
	a, b, line := c.expr(e.Lhs), c.expr(e.Rhs), e.Line()
	switch e.Operator {
	case "==":
		return func(f *frame) value {
			x, y := a(f), b(f)
			return f.runtime.equal(x, y)
		}
	case "~=":
		return func(f *frame) value {
			x, y := a(f), b(f)
			return !f.runtime.equal(x, y)
		}
	case "<":
		return func(f *frame) value {
			x, y := a(f), b(f)
			return f.runtime.less(line, x, y)
		}
	case ">":
		return func(f *frame) value {
			x, y := a(f), b(f)
			return f.runtime.less(line, y, x)
		}
	case "<=":
		return func(f *frame) value {
			x, y := a(f), b(f)
			return f.runtime.lessEqual(line, x, y)
		}
	}
	return func(f *frame) value {
		x, y := a(f), b(f)
		return f.runtime.lessEqual(line, y, x)
	}
}

func (c *compiler) arithmetic(e *ast.ArithmeticOpExpr) evaluate {
	a, b, line := c.expr(e.Lhs), c.expr(e.Rhs), e.Line()
	nameA, nameB := c.describe(e.Lhs), c.describe(e.Rhs)
	op := operators[e.Operator]
	c.steps += op.steps
	if e.Operator == "+" { // the most frequent operator avoids the indirect call
		return func(f *frame) value {
			x, y := a(f), b(f)
			if p, ok := x.(float64); ok {
				if q, ok := y.(float64); ok {
					return number(p + q)
				}
			}
			return f.runtime.arithmetic(line, op, x, y, nameA, nameB)
		}
	}
	return func(f *frame) value {
		x, y := a(f), b(f)
		if p, ok := x.(float64); ok {
			if q, ok := y.(float64); ok {
				return number(op.apply(p, q))
			}
		}
		return f.runtime.arithmetic(line, op, x, y, nameA, nameB)
	}
}
