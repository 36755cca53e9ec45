package lua

import (
	"fmt"
	"strings"

	"github.com/yuin/gopher-lua/ast"
)

// parser builds the syntax tree of a script, from the node types of gopher-lua's package ast. It
// follows the grammar of Lua 5.1 and produces the same error messages as Lua's own parser. Each
// node carries the line that run-time errors about it report.
type parser struct {
	lexer
	token        token  // the current token
	ahead        *token // the next token, if it has been read already
	lastLine     int    // the lexer's line when the previous token was consumed
	depth        int
	fn           *functionState
	dataAccesses int // number of places where the script may reach data; see dataGlobals
}

// functionState describes the function that is being parsed.
type functionState struct {
	outer       *functionState
	variadic    bool
	usesVarargs bool // the body contains "..."
	usesArg     bool // the body, or a function within it, mentions the variable arg
	loops       int
}

// argExpr is the implicit table arg of a vararg function. It holds the extra arguments, and their
// number as the field n.
type argExpr struct{ ast.ExprBase }

// parse returns the statements of a script, and whether the script is isolated, which means that it
// can neither read nor change data. It reports errors by panicking with a syntaxError.
func parse(source []byte, chunk string) (list []ast.Stmt, isolated bool) {
	p := &parser{lexer: lexer{source: string(source), chunk: chunk, line: 1}, lastLine: 1, fn: &functionState{variadic: true}}
	p.token = p.next()
	list = p.block()
	if p.token.kind != kindEnd {
		p.expected("<eof>")
	}
	return list, p.dataAccesses == 0
}

// dataGlobals are the global variables through which a script can reach data. They either call
// commands, or give access to variables whose names do not appear in the source.
var dataGlobals = map[string]bool{"redis": true, "_G": true, "load": true, "loadstring": true}

// isHarmlessCall reports whether a call uses the global redis without reaching data:
// redis.register_function, or redis.call or redis.pcall with PING or ECHO.
func isHarmlessCall(e *ast.FuncCallExpr) bool {
	field, ok := e.Func.(*ast.AttrGetExpr)
	if !ok {
		return false
	}
	object, ok := field.Object.(*ast.IdentExpr)
	name, ok2 := field.Key.(*ast.StringExpr)
	if !ok || !ok2 || object.Value != "redis" {
		return false
	}
	if name.Value != "call" && name.Value != "pcall" {
		return name.Value == "register_function"
	}
	command, ok := firstExpr(e.Args).(*ast.StringExpr)
	return ok && (strings.EqualFold(command.Value, "ping") || strings.EqualFold(command.Value, "echo"))
}

func (p *parser) failAtToken(problem string) { p.fail(problem, p.token.raw) }

func (p *parser) expected(what string) { p.failAtToken("'" + what + "' expected") }

func (p *parser) advance() {
	p.lastLine = p.line
	if p.ahead != nil {
		p.token, p.ahead = *p.ahead, nil
		return
	}
	p.token = p.next()
}

// accept consumes the current token if it is the given word or character, and reports whether it
// was.
func (p *parser) accept(text string) bool {
	if !p.token.is(text) {
		return false
	}
	p.advance()
	return true
}

// expect is like accept, but any other token is a syntax error.
func (p *parser) expect(text string) {
	if !p.accept(text) {
		p.expected(text)
	}
}

// expectClosing is like expect for a token that closes a construct. If the construct was opened on
// another line, the error message says where.
func (p *parser) expectClosing(text, opened string, line int) {
	if p.accept(text) {
		return
	}
	if line == p.line {
		p.expected(text)
	}
	p.failAtToken(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", text, opened, line))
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
	p.depth++
	if p.depth > maxNesting {
		p.fail("chunk has too many syntax levels", "")
	}
	return func() { p.depth-- }
}

// atLine sets the line of a node and returns the node.
func atLine[T ast.PositionHolder](node T, line int) T {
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
		p.accept(";")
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
		s := p.ifStatement(line)
		p.expectClosing("end", "if", line)
		return s
	case "while":
		p.advance()
		condition := p.expression()
		p.expect("do")
		s := atLine(&ast.WhileStmt{Condition: condition, Stmts: p.loopBody()}, line)
		p.expectClosing("end", "while", line)
		return s
	case "do":
		p.advance()
		s := atLine(&ast.DoBlockStmt{Stmts: p.block()}, line)
		p.expectClosing("end", "do", line)
		return s
	case "for":
		return p.forLoop(line)
	case "repeat":
		p.advance()
		s := atLine(&ast.RepeatStmt{Stmts: p.loopBody()}, line)
		p.expectClosing("until", "repeat", line)
		s.Condition = p.expression()
		return s
	case "function":
		return p.functionDefinition(line)
	case "local":
		p.advance()
		return p.localStatement(line)
	case "return":
		p.advance()
		s := atLine(&ast.ReturnStmt{}, line)
		if !p.blockEnds() && !p.token.is(";") {
			s.Exprs = p.expressions()
		}
		return s
	case "break":
		p.advance()
		if p.fn.loops == 0 {
			p.failAtToken("no loop to break")
		}
		return atLine(&ast.BreakStmt{}, line)
	}
	return p.expressionStatement(line)
}

func (p *parser) loopBody() []ast.Stmt {
	p.fn.loops++
	defer func() { p.fn.loops-- }()
	return p.block()
}

// ifStatement parses an if or elseif with all following branches, but not the final "end".
func (p *parser) ifStatement(line int) *ast.IfStmt {
	defer p.enter()()
	p.advance()
	s := atLine(&ast.IfStmt{Condition: p.expression()}, line)
	p.expect("then")
	s.Then = p.block()
	switch {
	case p.token.is("elseif"):
		s.Else = []ast.Stmt{p.ifStatement(p.line)}
	case p.accept("else"):
		s.Else = p.block()
	}
	return s
}

func (p *parser) forLoop(line int) ast.Stmt {
	p.advance()
	names := []string{p.name()}
	if p.accept("=") {
		s := &ast.NumberForStmt{Name: names[0], Init: p.expression()}
		p.expect(",")
		s.Limit = p.expression()
		if p.accept(",") {
			s.Step = p.expression()
		}
		p.expect("do")
		s.SetLine(p.lastLine)
		s.Stmts = p.loopBody()
		p.expectClosing("end", "for", line)
		return s
	}
	if !p.token.is(",") && !p.token.is("in") {
		p.failAtToken("'=' or 'in' expected")
	}
	for p.accept(",") {
		names = append(names, p.name())
	}
	p.expect("in")
	s := atLine(&ast.GenericForStmt{Names: names}, p.line)
	s.Exprs = p.expressions()
	p.expect("do")
	s.Stmts = p.loopBody()
	p.expectClosing("end", "for", line)
	return s
}

// functionDefinition parses "function a.b.c()" or "function a.b:c()".
func (p *parser) functionDefinition(line int) ast.Stmt {
	p.advance()
	name := &ast.FuncName{Func: p.variable()}
	for p.accept(".") {
		name.Func = p.field(name.Func)
	}
	if p.accept(":") {
		name.Receiver, name.Func, name.Method = name.Func, nil, p.name()
	}
	if name.Func != nil {
		name.Func.SetLine(line)
	}
	return atLine(&ast.FuncDefStmt{Name: name, Func: p.function(line)}, line)
}

func (p *parser) localStatement(line int) ast.Stmt {
	if p.accept("function") {
		s := atLine(&ast.LocalAssignStmt{Names: []string{p.name()}}, line)
		s.Exprs = []ast.Expr{p.function(p.line)}
		s.SetLastLine(max(p.lastLine, 1)) // distinguishes it from "local name = function"
		return s
	}
	s := atLine(&ast.LocalAssignStmt{Names: []string{p.name()}, Exprs: []ast.Expr{}}, line)
	for p.accept(",") {
		s.Names = append(s.Names, p.name())
	}
	if p.accept("=") {
		s.Exprs = p.expressions()
	}
	return s
}

// expressionStatement parses a call or an assignment.
func (p *parser) expressionStatement(line int) ast.Stmt {
	e, assignable := p.primary()
	if call, ok := e.(*ast.FuncCallExpr); ok && !assignable && !call.AdjustRet {
		return atLine(&ast.FuncCallStmt{Expr: call}, line)
	}
	s := atLine(&ast.AssignStmt{Lhs: []ast.Expr{e}}, line)
	for {
		if !assignable {
			p.failAtToken("syntax error")
		}
		if !p.accept(",") {
			break
		}
		e, assignable = p.primary()
		s.Lhs = append(s.Lhs, e)
	}
	p.expect("=")
	s.Rhs = p.expressions()
	for _, e := range s.Lhs {
		e.SetLine(p.lastLine)
	}
	return s
}

func (p *parser) expressions() []ast.Expr {
	list := []ast.Expr{p.expression()}
	for p.accept(",") {
		list = append(list, p.expression())
	}
	return list
}

func (p *parser) expression() ast.Expr { return p.operation(0) }

// priorities holds the left and right binding power of each binary operator. An operator whose left
// power is higher than its right power associates to the right.
var priorities = map[string]struct{ left, right int }{
	"or": {1, 1}, "and": {2, 2}, "<": {3, 3}, ">": {3, 3}, "<=": {3, 3}, ">=": {3, 3}, "~=": {3, 3}, "==": {3, 3},
	"..": {5, 4}, "+": {6, 6}, "-": {6, 6}, "*": {7, 7}, "/": {7, 7}, "%": {7, 7}, "^": {10, 9},
}

const unaryPriority = 8

// operation parses an expression whose operators bind more tightly than limit.
func (p *parser) operation(limit int) ast.Expr {
	defer p.enter()()
	var e ast.Expr
	switch {
	case p.accept("not"):
		a := p.operation(unaryPriority)
		e = atLine(&ast.UnaryNotOpExpr{Expr: a}, p.lastLine)
	case p.accept("-"):
		a := p.operation(unaryPriority)
		e = atLine(&ast.UnaryMinusOpExpr{Expr: a}, p.lastLine)
	case p.accept("#"):
		a := p.operation(unaryPriority)
		e = atLine(&ast.UnaryLenOpExpr{Expr: a}, p.lastLine)
	default:
		e = p.operand()
	}
	for {
		operator := p.token.text
		priority, ok := priorities[operator]
		if !ok || !p.token.is(operator) || priority.left <= limit {
			return e
		}
		p.advance()
		b := p.operation(priority.right)
		e = atLine(operatorOf(operator, e, b), p.lastLine)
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

// operand parses a literal, a table constructor, a function or a primary expression.
func (p *parser) operand() ast.Expr {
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
			p.failAtToken("cannot use '...' outside a vararg function")
		}
		p.fn.usesVarargs = true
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

// primary parses a variable or a parenthesized expression, and the fields, indexes and calls that
// follow it. assignable reports whether it can be the target of an assignment.
func (p *parser) primary() (e ast.Expr, assignable bool) {
	line := p.line
	switch {
	case p.accept("("):
		e = p.expression()
		p.expectClosing(")", "(", line)
		switch one := e.(type) { // parentheses truncate to one value
		case *ast.FuncCallExpr:
			one.AdjustRet = true
		case *ast.Comma3Expr:
			one.AdjustRet = true
		}
	case p.token.kind == kindName:
		e, assignable = p.variable(), true
	default:
		p.failAtToken("unexpected symbol")
	}
	for {
		switch {
		case p.accept("."):
			e, assignable = p.field(e), true
		case p.accept("["):
			key := p.expression()
			p.expect("]")
			e, assignable = atLine(&ast.AttrGetExpr{Object: e, Key: key}, p.lastLine), true
		case p.accept(":"):
			call := &ast.FuncCallExpr{Receiver: e, Method: p.name()}
			e, assignable = p.call(call), false
		case p.token.is("("), p.token.is("{"), p.token.kind == kindString:
			e, assignable = p.call(&ast.FuncCallExpr{Func: e}), false
		default:
			return e, assignable
		}
	}
}

func (p *parser) variable() ast.Expr {
	line := p.token.line
	name := p.name()
	if dataGlobals[name] {
		p.dataAccesses++
	}
	if name == "arg" {
		for fn := p.fn; fn != nil; fn = fn.outer {
			fn.usesArg = true
		}
	}
	return atLine(&ast.IdentExpr{Value: name}, line)
}

// field parses the name after a dot.
func (p *parser) field(object ast.Expr) ast.Expr {
	line := p.token.line
	key := atLine(&ast.StringExpr{Value: p.name()}, line)
	return atLine(&ast.AttrGetExpr{Object: object, Key: key}, line)
}

// call parses the arguments of a call.
func (p *parser) call(e *ast.FuncCallExpr) ast.Expr {
	line := p.line
	switch {
	case p.token.is("("):
		if line != p.lastLine {
			p.failAtToken("ambiguous syntax (function call x new statement)")
		}
		p.advance()
		if !p.token.is(")") {
			e.Args = p.expressions()
		}
		p.expectClosing(")", "(", line)
	case p.token.is("{"):
		e.Args = []ast.Expr{p.constructor()}
	case p.token.kind == kindString:
		e.Args = []ast.Expr{p.operand()}
	default:
		p.failAtToken("function arguments expected")
	}
	if isHarmlessCall(e) {
		p.dataAccesses-- // variable has counted the name redis
	}
	return atLine(e, line)
}

func (p *parser) constructor() ast.Expr {
	line := p.line
	p.expect("{")
	e := atLine(&ast.TableExpr{Fields: []*ast.Field{}}, line)
	for !p.token.is("}") {
		f := &ast.Field{}
		switch {
		case p.token.kind == kindName && p.lookahead().is("="):
			f.Key = atLine(&ast.StringExpr{Value: p.token.text}, p.token.line)
			p.advance()
			p.expect("=")
		case p.accept("["):
			f.Key = p.expression()
			p.expect("]")
			p.expect("=")
		}
		f.Value = p.expression()
		e.Fields = append(e.Fields, f)
		if !p.accept(",") && !p.accept(";") {
			break
		}
	}
	p.expectClosing("}", "{", line)
	return e
}

// lookahead returns the token after the current token.
func (p *parser) lookahead() *token {
	if p.ahead == nil {
		t := p.next()
		p.ahead = &t
	}
	return p.ahead
}

// function parses the parameters and the body of a function that begins on the given line.
func (p *parser) function(line int) *ast.FunctionExpr {
	p.fn = &functionState{outer: p.fn}
	e := atLine(&ast.FunctionExpr{ParList: &ast.ParList{Names: []string{}}}, line)
	p.expect("(")
	for !p.token.is(")") {
		p.fn.variadic = p.accept("...")
		if p.fn.variadic {
			break
		}
		if p.token.kind != kindName {
			p.failAtToken("<name> or '...' expected")
		}
		e.ParList.Names = append(e.ParList.Names, p.name())
		if !p.accept(",") {
			break
		}
		if p.token.is(")") {
			p.failAtToken("<name> or '...' expected")
		}
	}
	p.expect(")")
	e.ParList.HasVargs = p.fn.variadic
	e.Stmts = p.block()
	p.expectClosing("end", "function", line)
	e.SetLastLine(p.lastLine)
	if p.fn.variadic && p.fn.usesArg { // arg is declared, but is nil if the body uses "..."
		arg := atLine(&ast.LocalAssignStmt{Names: []string{"arg"}, Exprs: []ast.Expr{}}, line)
		if !p.fn.usesVarargs {
			arg.Exprs = []ast.Expr{atLine(&argExpr{}, line)}
		}
		e.Stmts = append([]ast.Stmt{arg}, e.Stmts...)
	}
	p.fn = p.fn.outer
	return e
}
