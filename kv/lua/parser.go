package lua

import (
	"fmt"
	"strings"

	"github.com/yuin/gopher-lua/ast"
)

// parser makes the syntax tree of a script, by the grammar of Lua 5.1 and with the messages of
// its own parser. A node has the line that stands in messages about it at run time.
type parser struct {
	lexer
	token token  // the present one
	ahead *token // behind it, if it was looked at
	last  int    // line when the present one was taken
	depth int
	fn    *body
	exits int // places from which the script may reach data
}

// body is what is known of the function that is being parsed.
type body struct {
	outer    *body
	variadic bool
	spreads  bool // ... stands in it
	usesArg  bool // the variable arg does, or in a function within it
	loops    int
}

// argExpr is the table arg of a function with further arguments: these, and their number as n.
type argExpr struct{ ast.ExprBase }

// parse returns the statements of a script, and whether it is isolated: see Host.Stop. Errors
// are panics with a syntaxError.
func parse(source []byte, chunk string) (list []ast.Stmt, isolated bool) {
	p := &parser{lexer: lexer{source: string(source), chunk: chunk, line: 1}, last: 1, fn: &body{variadic: true}}
	p.token = p.next()
	list = p.block()
	if p.token.kind != kindEnd {
		p.expected("<eof>")
	}
	return list, p.exits == 0
}

// exits are the global variables that lead to data: through them a script calls commands, or
// reaches other variables by names that are not in its text.
var exits = map[string]bool{"redis": true, "_G": true, "load": true, "loadstring": true}

// harmless reports whether a call is one of redis that reaches no data.
func harmless(e *ast.FuncCallExpr) bool {
	field, ok := e.Func.(*ast.AttrGetExpr)
	if !ok {
		return false
	}
	object, ok := field.Object.(*ast.IdentExpr)
	name, ok2 := field.Key.(*ast.StringExpr)
	if !ok || !ok2 || object.Value != "redis" || name.Value != "call" && name.Value != "pcall" {
		return ok && ok2 && object.Value == "redis" && name.Value == "register_function"
	}
	command, ok := first(e.Args).(*ast.StringExpr)
	return ok && (strings.EqualFold(command.Value, "ping") || strings.EqualFold(command.Value, "echo"))
}

func (p *parser) refuse(problem string) { p.fail(problem, p.token.raw) }

func (p *parser) expected(what string) { p.refuse("'" + what + "' expected") }

func (p *parser) advance() {
	p.last = p.line
	if p.ahead != nil {
		p.token, p.ahead = *p.ahead, nil
		return
	}
	p.token = p.next()
}

// take skips a word or character if it is the present token.
func (p *parser) take(text string) bool {
	if !p.token.is(text) {
		return false
	}
	p.advance()
	return true
}

func (p *parser) must(text string) {
	if !p.take(text) {
		p.expected(text)
	}
}

// closing is must for the end of what began in another line, perhaps.
func (p *parser) closing(text, opened string, line int) {
	if p.take(text) {
		return
	}
	if line == p.line {
		p.expected(text)
	}
	p.refuse(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", text, opened, line))
}

func (p *parser) name() string {
	if p.token.kind != kindName {
		p.expected("<name>")
	}
	text := p.token.text
	p.advance()
	return text
}

// enter counts the depth of nesting; the caller defers the function that it returns.
func (p *parser) enter() func() {
	if p.depth++; p.depth > maxNesting {
		p.fail("chunk has too many syntax levels", "")
	}
	return func() { p.depth-- }
}

// at gives a node its line.
func at[T ast.PositionHolder](node T, line int) T {
	node.SetLine(line)
	return node
}

func (p *parser) blockEnds() bool {
	t := &p.token
	return t.kind == kindEnd || t.is("end") || t.is("else") || t.is("elseif") || t.is("until")
}

func (p *parser) block() []ast.Stmt {
	defer p.enter()()
	list := []ast.Stmt{}
	for last := false; !last && !p.blockEnds(); {
		last = p.token.is("return") || p.token.is("break")
		list = append(list, p.statement())
		p.take(";")
	}
	return list
}

func (p *parser) statement() ast.Stmt {
	line := p.line
	if p.token.kind != kindWord {
		return p.expressionStatement(line)
	}
	switch p.token.text {
	case "if":
		s := p.condition(line)
		p.closing("end", "if", line)
		return s
	case "while":
		p.advance()
		condition := p.expression()
		p.must("do")
		s := at(&ast.WhileStmt{Condition: condition, Stmts: p.loop()}, line)
		p.closing("end", "while", line)
		return s
	case "do":
		p.advance()
		s := at(&ast.DoBlockStmt{Stmts: p.block()}, line)
		p.closing("end", "do", line)
		return s
	case "for":
		return p.forLoop(line)
	case "repeat":
		p.advance()
		s := at(&ast.RepeatStmt{Stmts: p.loop()}, line)
		p.closing("until", "repeat", line)
		s.Condition = p.expression()
		return s
	case "function":
		return p.definition(line)
	case "local":
		p.advance()
		return p.local(line)
	case "return":
		p.advance()
		s := at(&ast.ReturnStmt{}, line)
		if !p.blockEnds() && !p.token.is(";") {
			s.Exprs = p.expressions()
		}
		return s
	case "break":
		p.advance()
		if p.fn.loops == 0 {
			p.refuse("no loop to break")
		}
		return at(&ast.BreakStmt{}, line)
	}
	return p.expressionStatement(line)
}

func (p *parser) loop() []ast.Stmt {
	p.fn.loops++
	defer func() { p.fn.loops-- }()
	return p.block()
}

// condition parses if or elseif, up to the end of the whole statement.
func (p *parser) condition(line int) *ast.IfStmt {
	defer p.enter()()
	p.advance()
	s := at(&ast.IfStmt{Condition: p.expression()}, line)
	p.must("then")
	s.Then = p.block()
	switch {
	case p.token.is("elseif"):
		s.Else = []ast.Stmt{p.condition(p.line)}
	case p.take("else"):
		s.Else = p.block()
	}
	return s
}

func (p *parser) forLoop(line int) ast.Stmt {
	p.advance()
	names := []string{p.name()}
	if p.take("=") {
		s := &ast.NumberForStmt{Name: names[0], Init: p.expression()}
		p.must(",")
		s.Limit = p.expression()
		if p.take(",") {
			s.Step = p.expression()
		}
		p.must("do")
		at(s, p.last).Stmts = p.loop()
		p.closing("end", "for", line)
		return s
	}
	if !p.token.is(",") && !p.token.is("in") {
		p.refuse("'=' or 'in' expected")
	}
	for p.take(",") {
		names = append(names, p.name())
	}
	p.must("in")
	s := at(&ast.GenericForStmt{Names: names}, p.line)
	s.Exprs = p.expressions()
	p.must("do")
	s.Stmts = p.loop()
	p.closing("end", "for", line)
	return s
}

// definition is function a.b.c() or function a.b:c().
func (p *parser) definition(line int) ast.Stmt {
	p.advance()
	name := &ast.FuncName{Func: p.variable()}
	for p.take(".") {
		name.Func = p.field(name.Func)
	}
	if p.take(":") {
		name.Receiver, name.Func, name.Method = name.Func, nil, p.name()
	}
	if name.Func != nil {
		name.Func.SetLine(line)
	}
	return at(&ast.FuncDefStmt{Name: name, Func: p.function(line)}, line)
}

func (p *parser) local(line int) ast.Stmt {
	if p.take("function") {
		s := at(&ast.LocalAssignStmt{Names: []string{p.name()}}, line)
		s.Exprs = []ast.Expr{p.function(p.line)}
		s.SetLastLine(max(p.last, 1)) // which tells it from local name = function
		return s
	}
	s := at(&ast.LocalAssignStmt{Names: []string{p.name()}, Exprs: []ast.Expr{}}, line)
	for p.take(",") {
		s.Names = append(s.Names, p.name())
	}
	if p.take("=") {
		s.Exprs = p.expressions()
	}
	return s
}

// expressionStatement is a call or an assignment.
func (p *parser) expressionStatement(line int) ast.Stmt {
	e, isPlace := p.primary()
	if call, ok := e.(*ast.FuncCallExpr); ok && !isPlace && !call.AdjustRet {
		return at(&ast.FuncCallStmt{Expr: call}, line)
	}
	s := at(&ast.AssignStmt{Lhs: []ast.Expr{e}}, line)
	for {
		if !isPlace {
			p.refuse("syntax error")
		}
		if !p.take(",") {
			break
		}
		e, isPlace = p.primary()
		s.Lhs = append(s.Lhs, e)
	}
	p.must("=")
	s.Rhs = p.expressions()
	for _, e := range s.Lhs {
		e.SetLine(p.last)
	}
	return s
}

func (p *parser) expressions() []ast.Expr {
	list := []ast.Expr{p.expression()}
	for p.take(",") {
		list = append(list, p.expression())
	}
	return list
}

func (p *parser) expression() ast.Expr { return p.operation(0) }

// priorities are those of the operators towards what stands before and behind them.
var priorities = map[string][2]int{
	"or": {1, 1}, "and": {2, 2}, "<": {3, 3}, ">": {3, 3}, "<=": {3, 3}, ">=": {3, 3}, "~=": {3, 3}, "==": {3, 3},
	"..": {5, 4}, "+": {6, 6}, "-": {6, 6}, "*": {7, 7}, "/": {7, 7}, "%": {7, 7}, "^": {10, 9},
}

const unaryPriority = 8

// operation parses operators that bind closer than limit.
func (p *parser) operation(limit int) ast.Expr {
	defer p.enter()()
	var e ast.Expr
	switch {
	case p.take("not"):
		a := p.operation(unaryPriority)
		e = at(&ast.UnaryNotOpExpr{Expr: a}, p.last)
	case p.take("-"):
		a := p.operation(unaryPriority)
		e = at(&ast.UnaryMinusOpExpr{Expr: a}, p.last)
	case p.take("#"):
		a := p.operation(unaryPriority)
		e = at(&ast.UnaryLenOpExpr{Expr: a}, p.last)
	default:
		e = p.simple()
	}
	for {
		operator := p.token.text
		priority, ok := priorities[operator]
		if !ok || !p.token.is(operator) || priority[0] <= limit {
			return e
		}
		p.advance()
		b := p.operation(priority[1])
		e = at(operatorOf(operator, e, b), p.last)
	}
}

func operatorOf(operator string, a, b ast.Expr) ast.Expr {
	switch operator {
	case "or", "and":
		return &ast.LogicalOpExpr{Operator: operator, Lhs: a, Rhs: b}
	case "<", ">", "<=", ">=", "~=", "==":
		return &ast.RelationalOpExpr{Operator: operator, Lhs: a, Rhs: b}
	case "..":
		return &ast.StringConcatOpExpr{Lhs: a, Rhs: b}
	}
	return &ast.ArithmeticOpExpr{Operator: operator, Lhs: a, Rhs: b}
}

// simple parses an operand.
func (p *parser) simple() ast.Expr {
	var e ast.Expr
	switch t := &p.token; {
	case t.kind == kindNumber:
		e = &ast.NumberExpr{Value: t.text}
	case t.kind == kindString:
		e = &ast.StringExpr{Value: t.text}
	case t.is("nil"):
		e = &ast.NilExpr{}
	case t.is("true"):
		e = &ast.TrueExpr{}
	case t.is("false"):
		e = &ast.FalseExpr{}
	case t.is("..."):
		if !p.fn.variadic {
			p.refuse("cannot use '...' outside a vararg function")
		}
		p.fn.spreads = true
		e = &ast.Comma3Expr{}
	case t.is("{"):
		return p.constructor()
	case t.is("function"):
		p.advance()
		return p.function(p.line)
	default:
		e, _ = p.primary()
		return e
	}
	e.SetLine(p.token.line)
	p.advance()
	return e
}

// primary parses a variable or a parenthesis with what follows it: fields, indexes and calls.
// isPlace reports whether a value can be assigned to it.
func (p *parser) primary() (e ast.Expr, isPlace bool) {
	line := p.line
	switch {
	case p.take("("):
		e = p.expression()
		p.closing(")", "(", line)
		switch one := e.(type) { // several values become one
		case *ast.FuncCallExpr:
			one.AdjustRet = true
		case *ast.Comma3Expr:
			one.AdjustRet = true
		}
	case p.token.kind == kindName:
		e, isPlace = p.variable(), true
	default:
		p.refuse("unexpected symbol")
	}
	for {
		switch {
		case p.take("."):
			e, isPlace = p.field(e), true
		case p.take("["):
			key := p.expression()
			p.must("]")
			e, isPlace = at(&ast.AttrGetExpr{Object: e, Key: key}, p.last), true
		case p.take(":"):
			call := &ast.FuncCallExpr{Receiver: e, Method: p.name()}
			e, isPlace = p.call(call), false
		case p.token.is("("), p.token.is("{"), p.token.kind == kindString:
			e, isPlace = p.call(&ast.FuncCallExpr{Func: e}), false
		default:
			return e, isPlace
		}
	}
}

func (p *parser) variable() ast.Expr {
	line := p.token.line
	name := p.name()
	if exits[name] {
		p.exits++
	}
	if name == "arg" {
		for fn := p.fn; fn != nil; fn = fn.outer {
			fn.usesArg = true
		}
	}
	return at(&ast.IdentExpr{Value: name}, line)
}

// field parses the name behind a point.
func (p *parser) field(object ast.Expr) ast.Expr {
	line := p.token.line
	key := at(&ast.StringExpr{Value: p.name()}, line)
	return at(&ast.AttrGetExpr{Object: object, Key: key}, line)
}

// call parses the arguments of a call.
func (p *parser) call(e *ast.FuncCallExpr) ast.Expr {
	line := p.line
	switch {
	case p.token.is("("):
		if line != p.last {
			p.refuse("ambiguous syntax (function call x new statement)")
		}
		p.advance()
		if !p.token.is(")") {
			e.Args = p.expressions()
		}
		p.closing(")", "(", line)
	case p.token.is("{"):
		e.Args = []ast.Expr{p.constructor()}
	case p.token.kind == kindString:
		e.Args = []ast.Expr{p.simple()}
	default:
		p.refuse("function arguments expected")
	}
	if harmless(e) {
		p.exits--
	}
	return at(e, line)
}

func (p *parser) constructor() ast.Expr {
	line := p.line
	p.must("{")
	e := at(&ast.TableExpr{Fields: []*ast.Field{}}, line)
	for !p.token.is("}") {
		f := &ast.Field{}
		switch {
		case p.token.kind == kindName && p.second().is("="):
			f.Key = at(&ast.StringExpr{Value: p.token.text}, p.token.line)
			p.advance()
			p.must("=")
		case p.take("["):
			f.Key = p.expression()
			p.must("]")
			p.must("=")
		}
		f.Value = p.expression()
		e.Fields = append(e.Fields, f)
		if !p.take(",") && !p.take(";") {
			break
		}
	}
	p.closing("}", "{", line)
	return e
}

// second returns the token behind the present one.
func (p *parser) second() *token {
	if p.ahead == nil {
		t := p.next()
		p.ahead = &t
	}
	return p.ahead
}

// function parses parameters and body of a function that begins at a line.
func (p *parser) function(line int) *ast.FunctionExpr {
	p.fn = &body{outer: p.fn}
	e := at(&ast.FunctionExpr{ParList: &ast.ParList{Names: []string{}}}, line)
	p.must("(")
	for !p.token.is(")") {
		if p.fn.variadic = p.take("..."); p.fn.variadic {
			break
		}
		if p.token.kind != kindName {
			p.refuse("<name> or '...' expected")
		}
		e.ParList.Names = append(e.ParList.Names, p.name())
		if !p.take(",") {
			break
		}
		if p.token.is(")") {
			p.refuse("<name> or '...' expected")
		}
	}
	p.must(")")
	e.ParList.HasVargs = p.fn.variadic
	e.Stmts = p.block()
	p.closing("end", "function", line)
	e.SetLastLine(p.last)
	if p.fn.variadic && p.fn.usesArg { // it is there, but has a value only in functions without ...
		arg := at(&ast.LocalAssignStmt{Names: []string{"arg"}, Exprs: []ast.Expr{}}, line)
		if !p.fn.spreads {
			arg.Exprs = []ast.Expr{at(&argExpr{}, line)}
		}
		e.Stmts = append([]ast.Stmt{arg}, e.Stmts...)
	}
	p.fn = p.fn.outer
	return e
}
