package lua

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/yuin/gopher-lua/ast"
	oldparser "github.com/yuin/gopher-lua/parse"
)

// These stand before the line in messages: for a script, and for the functions of a library.
const (
	scriptChunk   = "user_script"
	functionChunk = "user_function"
)

// MaxSource is how long the text of a script may be, in bytes: compiling takes time, on every
// node.
const MaxSource = 1 << 20

// maxNesting is how deep statements and expressions may nest: they are compiled and run by
// functions that call one another.
const maxNesting = 1000

// A script becomes functions of Go, one for each statement and expression, which hold those of
// their parts.
type (
	// evaluate returns the value of an expression.
	evaluate func(f *frame) value
	// evaluateAll appends all values of a call or of ... to a list.
	evaluateAll func(f *frame, list []value) []value
	// execute runs a statement.
	execute func(f *frame) outcome
)

// outcome is where a statement leads.
type outcome uint8

const (
	goOn outcome = iota
	breaks
	returns
)

// statement counts its steps before it runs: one, and one for each operation in it.
type statement struct {
	run   execute
	steps int
}

// proto is a compiled function.
type proto struct {
	params   int
	variadic bool
	slots    int   // for local variables, parameters first
	shared   []int // parameters that inner functions use
	up       []upvalue
	body     []statement
	nesting  int  // how deep its parts nest
	isolated bool // of a whole script: see Host.Stop
}

// upvalue is a variable of an outer function: a local one of the next, or one that it has from
// further outside.
type upvalue struct {
	name  string
	local *local
	index int
}

// local is a local variable.
type local struct {
	name   string
	slot   int
	shared bool // an inner function uses it; known once the script is compiled
}

// compile turns the text of a script into code. chunk is its name in messages.
func compile(source []byte, chunk string, old bool) (p *proto, err error) {
	if len(source) > MaxSource {
		return nil, fmt.Errorf("%s:1: script is longer than %d bytes", chunk, MaxSource)
	}
	defer func() {
		if v := recover(); v != nil {
			text, ok := v.(syntaxError)
			if !ok { // the old parser panics on some texts that are no Lua
				text = syntaxError(fmt.Sprintf("%s:1: %v", chunk, v))
			}
			p, err = nil, errors.New(string(text))
		}
	}()
	var list []ast.Stmt
	isolated := false
	if !old {
		list, isolated = parse(source, chunk)
	} else if list, err = parseOld(source); err != nil {
		return nil, err
	}
	c := &compiler{proto: &proto{variadic: true, isolated: isolated}, chunk: chunk}
	c.proto.body = c.block(list)
	return c.proto, nil
}

// parseOld parses a script of an entry of the log below level 4, with the parser of then.
func parseOld(source []byte) ([]ast.Stmt, error) {
	chunk, err := oldparser.Parse(bytes.NewReader(source), scriptChunk)
	var at *oldparser.Error
	switch {
	case err == nil:
		return chunk, nil
	case !errors.As(err, &at):
		return nil, fmt.Errorf("%s:1: %w", scriptChunk, err)
	case strings.HasPrefix(at.Message, "unterminated"):
		return nil, fmt.Errorf("%s:%d: unfinished string near '<eof>'", scriptChunk, max(at.Pos.Line, 1))
	case at.Pos.Line == oldparser.EOF:
		return nil, fmt.Errorf("%s:%d: unexpected symbol near '<eof>'", scriptChunk, 1+bytes.Count(source, []byte("\n")))
	}
	problem := strings.Replace(at.Message, "syntax error", "unexpected symbol", 1)
	return nil, fmt.Errorf("%s:%d: %s near '%s'", scriptChunk, at.Pos.Line, problem, at.Token)
}

// syntaxError is the panic for what the parser accepts and Lua does not.
type syntaxError string

// compiler compiles a function.
type compiler struct {
	*proto
	chunk  string
	outer  *compiler
	locals []*local // in scope
	steps  int      // operations of the present statement
	depth  int
	loops  int
}

func (c *compiler) fail(at ast.PositionHolder, text string) {
	panic(syntaxError(fmt.Sprintf("%s:%d: %s", c.chunk, max(at.Line(), 1), text)))
}

func (c *compiler) enter(at ast.PositionHolder) {
	c.depth++
	if c.nesting = max(c.nesting, c.depth); c.depth > maxNesting {
		c.fail(at, "chunk has too many syntax levels")
	}
}

// declare adds a local variable, which is in scope from now on.
func (c *compiler) declare(name string) *local {
	v := &local{name: name, slot: len(c.locals)}
	c.locals = append(c.locals, v)
	c.slots = max(c.slots, len(c.locals))
	return v
}

// block compiles statements in a scope of their own.
func (c *compiler) block(list []ast.Stmt) []statement {
	scope := len(c.locals)
	code := c.open(list)
	c.locals = c.locals[:scope]
	return code
}

// open is block, but leaves the scope open.
func (c *compiler) open(list []ast.Stmt) []statement {
	code := make([]statement, 0, len(list))
	outer := c.steps
	for _, s := range list {
		c.enter(s)
		c.steps = 1
		run := c.statement(s)
		code = append(code, statement{run, c.steps})
		c.depth--
	}
	c.steps = outer
	return code
}

// runBlock runs the statements of a block.
func runBlock(f *frame, code []statement) outcome {
	for i := range code {
		f.r.charge(code[i].steps)
		if to := code[i].run(f); to != goOn {
			return to
		}
	}
	return goOn
}

func (c *compiler) statement(s ast.Stmt) execute {
	switch s := s.(type) {
	case *ast.AssignStmt:
		return c.assignment(s)
	case *ast.LocalAssignStmt:
		return c.localAssignment(s)
	case *ast.FuncCallStmt:
		_, all := c.call(s.Expr.(*ast.FuncCallExpr), true)
		return func(f *frame) outcome {
			all(f)
			return goOn
		}
	case *ast.DoBlockStmt:
		body := c.block(s.Stmts)
		return func(f *frame) outcome { return runBlock(f, body) }
	case *ast.WhileStmt:
		return c.while(s)
	case *ast.RepeatStmt:
		return c.repeat(s)
	case *ast.IfStmt:
		condition, then, otherwise := c.expr(s.Condition), c.block(s.Then), c.block(s.Else)
		return func(f *frame) outcome {
			if truth(condition(f)) {
				return runBlock(f, then)
			}
			return runBlock(f, otherwise)
		}
	case *ast.NumberForStmt:
		return c.count(s)
	case *ast.GenericForStmt:
		return c.iterate(s)
	case *ast.FuncDefStmt:
		return c.definition(s)
	case *ast.ReturnStmt:
		return c.returning(s)
	case *ast.BreakStmt:
		if c.loops == 0 {
			c.fail(s, "no loop to break near '<eof>'")
		}
		return func(*frame) outcome { return breaks }
	}
	c.fail(s, "unexpected symbol near 'goto'")
	return nil
}

// loop compiles the body of a loop.
func (c *compiler) loop(list []ast.Stmt) []statement {
	c.loops++
	body := c.open(list)
	c.loops--
	return body
}

func (c *compiler) while(s *ast.WhileStmt) execute {
	condition := c.expr(s.Condition)
	steps, scope := c.steps, len(c.locals)
	body := c.loop(s.Stmts)
	c.locals = c.locals[:scope]
	return func(f *frame) outcome {
		for truth(condition(f)) {
			f.r.charge(steps)
			if to := runBlock(f, body); to != goOn {
				return to & returns
			}
		}
		return goOn
	}
}

func (c *compiler) repeat(s *ast.RepeatStmt) execute {
	scope := len(c.locals)
	body := c.loop(s.Stmts)
	condition := c.expr(s.Condition) // sees the variables of the body
	steps := c.steps
	c.locals = c.locals[:scope]
	return func(f *frame) outcome {
		for {
			f.r.charge(steps)
			if to := runBlock(f, body); to != goOn {
				return to & returns
			}
			if truth(condition(f)) {
				return goOn
			}
		}
	}
}

func (c *compiler) count(s *ast.NumberForStmt) execute {
	init, limit, step := c.expr(s.Init), c.expr(s.Limit), func(*frame) value { return 1.0 }
	if s.Step != nil {
		step = c.expr(s.Step)
	}
	scope := len(c.locals)
	v := c.declare(s.Name)
	body := c.loop(s.Stmts)
	c.locals = c.locals[:scope]
	line := s.Line()
	return func(f *frame) outcome {
		a, b, by := init(f), limit(f), step(f)
		from, to, step := f.r.bound(line, a, "initial value"), f.r.bound(line, b, "limit"), f.r.bound(line, by, "step")
		// Lua begins a step before the first value, which shows in fractions.
		for i := from - step + step; step > 0 && i <= to || step <= 0 && i >= to; i += step {
			f.r.charge(1)
			f.define(v, number(i))
			if to := runBlock(f, body); to != goOn {
				return to & returns
			}
		}
		return goOn
	}
}

func (r *Runtime) bound(line int, v value, what string) float64 {
	r.chargeNumber(v)
	f, ok := toNumber(v)
	if !ok {
		r.fail(line, "'for' "+what+" must be a number")
	}
	return f
}

func (c *compiler) iterate(s *ast.GenericForStmt) execute {
	source := c.list(s.Exprs)
	scope := len(c.locals)
	vars := make([]*local, len(s.Names))
	for i, name := range s.Names {
		vars[i] = c.declare(name)
	}
	body := c.loop(s.Stmts)
	c.locals = c.locals[:scope]
	at := &site{line: s.Line(), inGo: true}
	return func(f *frame) outcome {
		start := append(source(f, nil), nil, nil, nil)
		next, state, key := start[0], start[1], start[2]
		for {
			f.r.charge(1)
			values := f.r.callAt(f, next, []value{state, key}, at)
			if len(values) == 0 || values[0] == nil {
				return goOn
			}
			key = values[0]
			for i, v := range vars {
				f.define(v, pick(values, i))
			}
			if to := runBlock(f, body); to != goOn {
				return to & returns
			}
		}
	}
}

// pick returns a value of a list, nil beyond its end.
func pick(list []value, i int) value {
	if i < len(list) {
		return list[i]
	}
	return nil
}

func (c *compiler) returning(s *ast.ReturnStmt) execute {
	if len(s.Exprs) == 1 {
		if e, ok := s.Exprs[0].(*ast.FuncCallExpr); ok && !e.AdjustRet { // the called function takes the place of this one
			prepare, at := c.prepare(e)
			return func(f *frame) outcome {
				f.tail, f.result = prepare(f)
				f.tailSite = at
				return returns
			}
		}
		if _, ok := s.Exprs[0].(*ast.Comma3Expr); !ok {
			v := c.expr(s.Exprs[0])
			return func(f *frame) outcome {
				f.one[0] = v(f)
				f.result = f.one[:]
				return returns
			}
		}
	}
	all := c.list(s.Exprs)
	return func(f *frame) outcome {
		f.result = all(f, nil)
		return returns
	}
}

func (c *compiler) localAssignment(s *ast.LocalAssignStmt) execute {
	if _, ok := first(s.Exprs).(*ast.FunctionExpr); ok && s.LastLine() > 0 { // local function name: it sees itself
		v := c.declare(s.Names[0])
		body := c.expr(s.Exprs[0])
		return func(f *frame) outcome {
			f.define(v, nil)
			f.assign(v, body(f))
			return goOn
		}
	}
	if len(s.Names) == 1 && len(s.Exprs) == 1 {
		from := c.expr(s.Exprs[0])
		v := c.declare(s.Names[0])
		return func(f *frame) outcome {
			f.define(v, from(f))
			return goOn
		}
	}
	all := c.list(s.Exprs)
	vars := make([]*local, len(s.Names))
	for i, name := range s.Names {
		vars[i] = c.declare(name)
	}
	return func(f *frame) outcome {
		values := all(f, nil)
		for i, v := range vars {
			f.define(v, pick(values, i))
		}
		return goOn
	}
}

func first(list []ast.Expr) ast.Expr {
	if len(list) == 0 {
		return nil
	}
	return list[0]
}

// target is where an assignment stores: object and key are nil for a variable.
type target struct {
	object, key evaluate
	name        string // of the object, for messages
	line        int
	store       func(f *frame, v value)
}

func (c *compiler) target(e ast.Expr) target {
	switch e := e.(type) {
	case *ast.AttrGetExpr:
		c.steps++
		return target{object: c.expr(e.Object), key: c.expr(e.Key), name: c.describe(e.Object), line: e.Line()}
	case *ast.IdentExpr:
		v, up := c.resolve(e.Value)
		switch {
		case v != nil:
			return target{store: func(f *frame, x value) { f.assign(v, x) }}
		case up >= 0:
			return target{store: func(f *frame, x value) {
				c := f.fn.up[up]
				f.r.changed = f.r.changed || c.kept
				c.v = x
			}}
		}
		name, line := e.Value, e.Line()
		return target{store: func(f *frame, x value) { f.r.setIndex(line, f.r.globals, name, x, "") }}
	}
	c.fail(e, "unexpected symbol near '='")
	return target{}
}

func (c *compiler) assignment(s *ast.AssignStmt) execute {
	if len(s.Lhs) == 1 && len(s.Rhs) == 1 {
		to, from := c.target(s.Lhs[0]), c.expr(s.Rhs[0])
		if to.store != nil {
			return func(f *frame) outcome {
				to.store(f, from(f))
				return goOn
			}
		}
		return func(f *frame) outcome {
			object, key := to.object(f), to.key(f)
			f.r.setIndex(to.line, object, key, from(f), to.name)
			return goOn
		}
	}
	targets := make([]target, len(s.Lhs))
	for i, e := range s.Lhs {
		targets[i] = c.target(e)
	}
	all := c.list(s.Rhs)
	return func(f *frame) outcome {
		places := make([]value, 0, 2*len(targets))
		for i := range targets {
			if t := &targets[i]; t.store == nil {
				places = append(places, t.object(f), t.key(f))
			} else {
				places = append(places, nil, nil)
			}
		}
		values := all(f, nil)
		for i := range slices.Backward(targets) {
			if t := &targets[i]; t.store != nil {
				t.store(f, pick(values, i))
			} else {
				f.r.setIndex(t.line, places[2*i], places[2*i+1], pick(values, i), t.name)
			}
		}
		return goOn
	}
}

// definition is function a.b.c() and function a.b:c(), which has the parameter self.
func (c *compiler) definition(s *ast.FuncDefStmt) execute {
	if s.Name.Func != nil {
		a := &ast.AssignStmt{Lhs: []ast.Expr{s.Name.Func}, Rhs: []ast.Expr{s.Func}}
		a.SetLine(s.Line())
		return c.assignment(a)
	}
	object, name, line := c.expr(s.Name.Receiver), s.Name.Method, s.Line()
	method := c.function(s.Func, "self")
	return func(f *frame) outcome {
		f.r.setIndex(line, object(f), name, method(f), "")
		return goOn
	}
}

// resolve finds a variable: a local one of this function, or the number of an upvalue, -1 for
// a global one.
func (c *compiler) resolve(name string) (v *local, up int) {
	for _, v := range slices.Backward(c.locals) {
		if v.name == name {
			return v, -1
		}
	}
	for i := range c.up {
		if c.up[i].name == name {
			return nil, i
		}
	}
	if c.outer == nil {
		return nil, -1
	}
	v, i := c.outer.resolve(name)
	switch {
	case v != nil:
		v.shared = true
	case i < 0:
		return nil, -1
	}
	c.up = append(c.up, upvalue{name: name, local: v, index: i})
	return nil, len(c.up) - 1
}
