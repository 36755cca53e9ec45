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

// These are the chunk names that precede the line number in error messages, for a script and for a
// library of functions.
const (
	scriptChunk   = "user_script"
	functionChunk = "user_function"
)

// MaxSource is the longest source of a script in bytes. It bounds the time that every node spends
// compiling.
const MaxSource = 1 << 20

// maxNesting limits the nesting of statements and expressions, which are parsed, compiled and run
// recursively.
const maxNesting = 1000

// The compiler turns each statement and expression into a Go closure, which calls the closures of
// its parts.
type (
	// evaluate returns the value of an expression.
	evaluate func(f *frame) value
	// evaluateAll appends all values of a call or of ... to a list.
	evaluateAll func(f *frame, list []value) []value
	// execute runs a statement.
	execute func(f *frame) outcome
)

// outcome says where control goes after a statement. A loop whose body does not continue returns
// "result & returns". That turns a break into continues, because the break ends at this loop, and
// leaves a return unchanged.
type outcome uint8

const (
	continues outcome = iota
	breaks
	returns
)

// statement is a compiled statement. Its steps are charged before it runs: one for the statement,
// and one for each operation in it.
type statement struct {
	run   execute
	steps int
}

// proto is a compiled function.
type proto struct {
	params         int
	variadic       bool
	slots          int   // number of local variables, with the parameters first
	capturedParams []int // slots of the parameters that closures capture
	upvalues       []upvalue
	body           []statement
	nesting        int  // the deepest nesting of its syntax tree
	isolated       bool // the script can neither read nor change data; set only for a complete script
}

// upvalue is a variable that a function captures. It is either a local variable of the enclosing
// function or, if local is nil, that function's upvalue with the given index.
type upvalue struct {
	name  string
	local *local
	index int
}

// local is a local variable.
type local struct {
	name     string
	slot     int
	captured bool // a closure captures it; final only once the script is compiled
}

// compile compiles the source of a script. chunk is the script's name in error messages, and old
// selects parseOld.
func compile(source []byte, chunk string, old bool) (p *proto, err error) {
	if len(source) > MaxSource {
		return nil, fmt.Errorf("%s:1: script is longer than %d bytes", chunk, MaxSource)
	}
	defer func() {
		if v := recover(); v != nil {
			text, ok := v.(syntaxError)
			if !ok { // the old parser panics on some invalid input
				text = syntaxError(fmt.Sprintf("%s:1: %v", chunk, v))
			}
			p, err = nil, errors.New(string(text))
		}
	}()
	var list []ast.Stmt
	isolated := false
	if old {
		list, err = parseOld(source)
		if err != nil {
			return nil, err
		}
	} else {
		list, isolated = parse(source, chunk)
	}
	c := &compiler{proto: &proto{variadic: true, isolated: isolated}, chunk: chunk}
	c.proto.body = c.block(list)
	return c.proto, nil
}

// parseOld parses a script from a log entry below format version 4, with the parser that those
// versions used.
func parseOld(source []byte) ([]ast.Stmt, error) {
	chunk, err := oldparser.Parse(bytes.NewReader(source), scriptChunk)
	var parseErr *oldparser.Error
	switch {
	case err == nil:
		return chunk, nil
	case !errors.As(err, &parseErr):
		return nil, fmt.Errorf("%s:1: %w", scriptChunk, err)
	case strings.HasPrefix(parseErr.Message, "unterminated"):
		return nil, fmt.Errorf("%s:%d: unfinished string near '<eof>'", scriptChunk, max(parseErr.Pos.Line, 1))
	case parseErr.Pos.Line == oldparser.EOF:
		return nil, fmt.Errorf("%s:%d: unexpected symbol near '<eof>'", scriptChunk, 1+bytes.Count(source, []byte("\n")))
	}
	problem := strings.Replace(parseErr.Message, "syntax error", "unexpected symbol", 1)
	return nil, fmt.Errorf("%s:%d: %s near '%s'", scriptChunk, parseErr.Pos.Line, problem, parseErr.Token)
}

// syntaxError is the panic with which the lexer, the parser and the compiler reject a script.
type syntaxError string

// compiler compiles a function.
type compiler struct {
	*proto
	chunk  string
	outer  *compiler
	locals []*local // in scope
	steps  int      // cost of the statement that is being compiled
	depth  int      // current nesting of the syntax tree
	loops  int      // number of enclosing loops
}

func (c *compiler) fail(at ast.PositionHolder, text string) {
	panic(syntaxError(fmt.Sprintf("%s:%d: %s", c.chunk, max(at.Line(), 1), text)))
}

// enter descends one level into the syntax tree. The caller decrements c.depth afterwards.
func (c *compiler) enter(at ast.PositionHolder) {
	c.depth++
	c.nesting = max(c.nesting, c.depth)
	if c.depth > maxNesting {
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
	code := c.statements(list)
	c.locals = c.locals[:scope]
	return code
}

// statements is like block, but leaves the scope open.
func (c *compiler) statements(list []ast.Stmt) []statement {
	code := make([]statement, 0, len(list))
	outer := c.steps
	for _, s := range list {
		c.enter(s)
		c.steps = 1
		run := c.statement(s)
		code = append(code, statement{run: run, steps: c.steps})
		c.depth--
	}
	c.steps = outer
	return code
}

// runBlock runs the statements of a block.
func runBlock(f *frame, code []statement) outcome {
	for i := range code {
		f.runtime.charge(code[i].steps)
		if result := code[i].run(f); result != continues {
			return result
		}
	}
	return continues
}

// statement compiles a statement. The syntax tree uses the node types of gopher-lua's package ast,
// in which Comma3Expr is "..." and AdjustRet marks an expression that parentheses cut to one value.
func (c *compiler) statement(s ast.Stmt) execute {
	switch s := s.(type) {
	case *ast.AssignStmt:
		return c.assignment(s)
	case *ast.LocalAssignStmt:
		return c.localAssignment(s)
	case *ast.FuncCallStmt:
		_, all := c.call(s.Expr.(*ast.FuncCallExpr), true /* discards */)
		return func(f *frame) outcome {
			all(f)
			return continues
		}
	case *ast.DoBlockStmt:
		body := c.block(s.Stmts)
		return func(f *frame) outcome { return runBlock(f, body) }
	case *ast.WhileStmt:
		return c.whileLoop(s)
	case *ast.RepeatStmt:
		return c.repeatLoop(s)
	case *ast.IfStmt:
		condition, then, otherwise := c.expr(s.Condition), c.block(s.Then), c.block(s.Else)
		return func(f *frame) outcome {
			if isTruthy(condition(f)) {
				return runBlock(f, then)
			}
			return runBlock(f, otherwise)
		}
	case *ast.NumberForStmt:
		return c.numericFor(s)
	case *ast.GenericForStmt:
		return c.genericFor(s)
	case *ast.FuncDefStmt:
		return c.functionDefinition(s)
	case *ast.ReturnStmt:
		return c.returnStatement(s)
	case *ast.BreakStmt:
		if c.loops == 0 {
			c.fail(s, "no loop to break near '<eof>'")
		}
		return func(*frame) outcome { return breaks }
	}
	c.fail(s, "unexpected symbol near 'goto'")
	return nil
}

// loopBody compiles the body of a loop.
func (c *compiler) loopBody(list []ast.Stmt) []statement {
	c.loops++
	body := c.statements(list)
	c.loops--
	return body
}

func (c *compiler) whileLoop(s *ast.WhileStmt) execute {
	condition := c.expr(s.Condition)
	steps, scope := c.steps, len(c.locals)
	body := c.loopBody(s.Stmts)
	c.locals = c.locals[:scope]
	return func(f *frame) outcome {
		for isTruthy(condition(f)) {
			f.runtime.charge(steps)
			if result := runBlock(f, body); result != continues {
				return result & returns
			}
		}
		return continues
	}
}

func (c *compiler) repeatLoop(s *ast.RepeatStmt) execute {
	scope := len(c.locals)
	body := c.loopBody(s.Stmts)
	condition := c.expr(s.Condition) // sees the variables of the body
	steps := c.steps
	c.locals = c.locals[:scope]
	return func(f *frame) outcome {
		for {
			f.runtime.charge(steps)
			if result := runBlock(f, body); result != continues {
				return result & returns
			}
			if isTruthy(condition(f)) {
				return continues
			}
		}
	}
}

func (c *compiler) numericFor(s *ast.NumberForStmt) execute {
	init, limit, step := c.expr(s.Init), c.expr(s.Limit), func(*frame) value { return 1.0 }
	if s.Step != nil {
		step = c.expr(s.Step)
	}
	scope := len(c.locals)
	v := c.declare(s.Name)
	body := c.loopBody(s.Stmts)
	c.locals = c.locals[:scope]
	line := s.Line()
	return func(f *frame) outcome {
		a, b, by := init(f), limit(f), step(f)
		from, to, step := f.runtime.forOperand(line, a, "initial value"), f.runtime.forOperand(line, b, "limit"), f.runtime.forOperand(line, by, "step")
		// Lua subtracts the step and adds it again before the first iteration, which can round a
		// fractional start.
		for i := from - step + step; (step > 0 && i <= to) || (step <= 0 && i >= to); i += step {
			f.runtime.charge(1)
			f.define(v, number(i))
			if result := runBlock(f, body); result != continues {
				return result & returns
			}
		}
		return continues
	}
}

// forOperand converts an operand of a numeric for loop to a number. what names it in the error
// message.
func (r *Runtime) forOperand(line int, v value, what string) float64 {
	r.chargeNumber(v)
	f, ok := toNumber(v)
	if !ok {
		r.fail(line, "'for' "+what+" must be a number")
	}
	return f
}

func (c *compiler) genericFor(s *ast.GenericForStmt) execute {
	source := c.exprList(s.Exprs)
	scope := len(c.locals)
	vars := make([]*local, len(s.Names))
	for i, name := range s.Names {
		vars[i] = c.declare(name)
	}
	body := c.loopBody(s.Stmts)
	c.locals = c.locals[:scope]
	at := &callSite{line: s.Line(), fromGo: true}
	return func(f *frame) outcome {
		start := append(source(f, nil), nil, nil, nil) // missing values are nil
		next, state, key := start[0], start[1], start[2]
		for {
			f.runtime.charge(1)
			values := f.runtime.callAt(f, next, []value{state, key}, at)
			if len(values) == 0 || values[0] == nil {
				return continues
			}
			key = values[0]
			for i, v := range vars {
				f.define(v, valueAt(values, i))
			}
			if result := runBlock(f, body); result != continues {
				return result & returns
			}
		}
	}
}

// valueAt returns list[i], or nil if the list is shorter.
func valueAt(list []value, i int) value {
	if i < len(list) {
		return list[i]
	}
	return nil
}

func (c *compiler) returnStatement(s *ast.ReturnStmt) execute {
	if len(s.Exprs) == 1 {
		if e, ok := s.Exprs[0].(*ast.FuncCallExpr); ok && !e.AdjustRet { // a tail call
			prepare, at := c.callOperands(e)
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
	all := c.exprList(s.Exprs)
	return func(f *frame) outcome {
		f.result = all(f, nil)
		return returns
	}
}

func (c *compiler) localAssignment(s *ast.LocalAssignStmt) execute {
	// The parser sets LastLine only for "local function f", not for "local f = function".
	if _, ok := firstExpr(s.Exprs).(*ast.FunctionExpr); ok && s.LastLine() > 0 { // "local function f" can refer to itself
		v := c.declare(s.Names[0])
		body := c.expr(s.Exprs[0])
		return func(f *frame) outcome {
			f.define(v, nil)
			f.assign(v, body(f))
			return continues
		}
	}
	if len(s.Names) == 1 && len(s.Exprs) == 1 {
		from := c.expr(s.Exprs[0])
		v := c.declare(s.Names[0])
		return func(f *frame) outcome {
			f.define(v, from(f))
			return continues
		}
	}
	all := c.exprList(s.Exprs)
	vars := make([]*local, len(s.Names))
	for i, name := range s.Names {
		vars[i] = c.declare(name)
	}
	return func(f *frame) outcome {
		values := all(f, nil)
		for i, v := range vars {
			f.define(v, valueAt(values, i))
		}
		return continues
	}
}

func firstExpr(list []ast.Expr) ast.Expr {
	if len(list) == 0 {
		return nil
	}
	return list[0]
}

// assignTarget is the left side of an assignment. A table field has object and key, and a variable
// has store.
type assignTarget struct {
	object, key evaluate
	name        string // describes the object in error messages
	line        int
	store       func(f *frame, v value)
}

func (c *compiler) target(e ast.Expr) assignTarget {
	switch e := e.(type) {
	case *ast.AttrGetExpr:
		c.steps++
		return assignTarget{object: c.expr(e.Object), key: c.expr(e.Key), name: c.describe(e.Object), line: e.Line()}
	case *ast.IdentExpr:
		v, up := c.resolve(e.Value)
		switch {
		case v != nil:
			return assignTarget{store: func(f *frame, x value) { f.assign(v, x) }}
		case up >= 0:
			return assignTarget{store: func(f *frame, x value) {
				c := f.fn.upvalues[up]
				// A library whose shared variables have changed is loaded again before the next call.
				f.runtime.libraryChanged = f.runtime.libraryChanged || c.libraryState
				c.v = x
			}}
		}
		name, line := e.Value, e.Line()
		return assignTarget{store: func(f *frame, x value) { f.runtime.setIndex(line, f.runtime.globals, name, x, "") }}
	}
	c.fail(e, "unexpected symbol near '='")
	return assignTarget{}
}

func (c *compiler) assignment(s *ast.AssignStmt) execute {
	if len(s.Lhs) == 1 && len(s.Rhs) == 1 {
		target, source := c.target(s.Lhs[0]), c.expr(s.Rhs[0])
		if target.store != nil {
			return func(f *frame) outcome {
				target.store(f, source(f))
				return continues
			}
		}
		return func(f *frame) outcome {
			object, key := target.object(f), target.key(f)
			f.runtime.setIndex(target.line, object, key, source(f), target.name)
			return continues
		}
	}
	targets := make([]assignTarget, len(s.Lhs))
	for i, e := range s.Lhs {
		targets[i] = c.target(e)
	}
	all := c.exprList(s.Rhs)
	return func(f *frame) outcome {
		// As in Lua, evaluate the tables and keys of all targets first, then the values, and assign
		// from right to left. places holds a table and a key for each target.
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
				t.store(f, valueAt(values, i))
			} else {
				f.runtime.setIndex(t.line, places[2*i], places[2*i+1], valueAt(values, i), t.name)
			}
		}
		return continues
	}
}

// functionDefinition compiles "function a.b.c()", and "function a.b:c()" with its implicit
// parameter self.
func (c *compiler) functionDefinition(s *ast.FuncDefStmt) execute {
	if s.Name.Func != nil {
		a := &ast.AssignStmt{Lhs: []ast.Expr{s.Name.Func}, Rhs: []ast.Expr{s.Func}}
		a.SetLine(s.Line())
		return c.assignment(a)
	}
	object, name, line := c.expr(s.Name.Receiver), s.Name.Method, s.Line()
	method := c.function(s.Func, "self")
	return func(f *frame) outcome {
		f.runtime.setIndex(line, object(f), name, method(f), "")
		return continues
	}
}

// resolve looks up a variable. It returns either a local variable of this function or the index of
// an upvalue, which it adds if necessary. For a global variable it returns nil and -1.
func (c *compiler) resolve(name string) (v *local, up int) {
	for _, v := range slices.Backward(c.locals) {
		if v.name == name {
			return v, -1
		}
	}
	for i := range c.upvalues {
		if c.upvalues[i].name == name {
			return nil, i
		}
	}
	if c.outer == nil {
		return nil, -1
	}
	v, i := c.outer.resolve(name)
	switch {
	case v != nil:
		v.captured = true
	case i < 0:
		return nil, -1
	}
	c.upvalues = append(c.upvalues, upvalue{name: name, local: v, index: i})
	return nil, len(c.upvalues) - 1
}
