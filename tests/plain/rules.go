package main

import (
	"cmp"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"slices"
)

const (
	sideEffectRule  = "move this statement out of the header"
	unrelatedRule   = "the condition does not use the result of this call; move it out of the header"
	parenthesesRule = "put parentheses around && inside ||"
)

// A finding is a violation of a rule, with the edits that fix it if a program can do that safely.
type finding struct {
	position token.Position
	rule     string
	edits    []edit // in the order of the text
}

// An edit replaces the bytes from start to end. Editing the text instead of the syntax tree leaves
// comments where they are.
type edit struct {
	start, end int
	text       string
}

// rewrite returns the formatted source, in which every finding that has edits is fixed.
func rewrite(name string, src []byte) ([]byte, error) {
	// Findings can be nested, so each pass fixes only the first one.
	for {
		findings, err := check(name, src)
		if err != nil {
			return nil, err
		}
		first := slices.IndexFunc(findings, func(f finding) bool { return len(f.edits) > 0 })
		if first < 0 {
			return format.Source(src)
		}

		for _, e := range slices.Backward(findings[first].edits) {
			src = slices.Concat(src[:e.start], []byte(e.text), src[e.end:])
		}
	}
}

// check returns the findings in one file.
func check(name string, src []byte) ([]finding, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}

	c := checker{file: files.File(file.Pos()), src: src}
	ast.PreorderStack(file, nil, func(n ast.Node, stack []ast.Node) bool {
		switch n := n.(type) {
		case *ast.IfStmt:
			c.checkHeader(n, stack[len(stack)-1], "if", n.Init, n.Cond)
			c.checkDeclaration(n.Init, n.Cond)
		case *ast.SwitchStmt:
			c.checkHeader(n, stack[len(stack)-1], "switch", n.Init, cmp.Or[ast.Node](n.Tag, n.Body))
			c.checkDeclaration(n.Init, conditionsOf(n)...)
		case *ast.TypeSwitchStmt:
			c.checkHeader(n, stack[len(stack)-1], "switch", n.Init, n.Assign)
		case *ast.BinaryExpr:
			if n.Op == token.LOR {
				c.checkOperand(n.X)
				c.checkOperand(n.Y)
			}
		}
		return true
	})
	return c.findings, nil
}

type checker struct {
	file     *token.File
	src      []byte
	findings []finding
}

// checkHeader checks the statement init, which stands between the keyword of stmt and the node
// next.
func (c *checker) checkHeader(stmt ast.Stmt, parent ast.Node, keyword string, init ast.Stmt, next ast.Node) {
	if init == nil || isDeclaration(init) {
		return
	}

	moved := string(c.src[c.file.Offset(init.Pos()):c.file.Offset(init.End())]) + "\n" + keyword + " "
	var edits []edit
	switch parent.(type) {
	case *ast.LabeledStmt:
		// A break needs the label after the moved statement, and a goto needs it before.
	case *ast.IfStmt:
		// The statement of an "else if" may run only if the earlier conditions were false.
		edits = []edit{c.replace(stmt.Pos(), next.Pos(), "{\n"+moved), c.replace(stmt.End(), stmt.End(), "\n}")}
	default:
		edits = []edit{c.replace(stmt.Pos(), next.Pos(), moved)}
	}
	c.findings = append(c.findings, finding{c.file.Position(init.Pos()), sideEffectRule, edits})
}

// isDeclaration reports whether a statement uses :=. In a header, that always declares new
// variables, which end with the if or switch statement.
func isDeclaration(stmt ast.Stmt) bool {
	assignment, ok := stmt.(*ast.AssignStmt)
	return ok && assignment.Tok == token.DEFINE
}

// checkDeclaration finds a call that is made for its side effect or for the body, as in
// "if closed := f.Close(); err == nil". It offers no edits, because a variable that moves to the
// enclosing scope can collide with another one.
func (c *checker) checkDeclaration(init ast.Stmt, conditions ...ast.Expr) {
	if !isDeclaration(init) {
		return
	}

	hasCall := false
	for n := range ast.Preorder(init) {
		_, isCall := n.(*ast.CallExpr)
		hasCall = hasCall || isCall
	}
	isTested := slices.ContainsFunc(init.(*ast.AssignStmt).Lhs, func(variable ast.Expr) bool {
		return mentions(conditions, variable.(*ast.Ident).Name)
	})
	if hasCall && !isTested {
		c.findings = append(c.findings, finding{c.file.Position(init.Pos()), unrelatedRule, nil})
	}
}

// conditionsOf returns the tag of a switch statement and the expressions of its cases.
func conditionsOf(s *ast.SwitchStmt) (all []ast.Expr) {
	if s.Tag != nil {
		all = append(all, s.Tag)
	}
	for _, clause := range s.Body.List {
		all = append(all, clause.(*ast.CaseClause).List...)
	}
	return all
}

func mentions(expressions []ast.Expr, name string) bool {
	for _, e := range expressions {
		for n := range ast.Preorder(e) {
			if id, ok := n.(*ast.Ident); ok && id.Name == name {
				return true
			}
		}
	}
	return false
}

// checkOperand checks one side of an ||.
func (c *checker) checkOperand(operand ast.Expr) {
	and, ok := operand.(*ast.BinaryExpr)
	if !ok || and.Op != token.LAND {
		return
	}
	edits := []edit{c.replace(and.Pos(), and.Pos(), "("), c.replace(and.End(), and.End(), ")")}
	c.findings = append(c.findings, finding{c.file.Position(and.Pos()), parenthesesRule, edits})
}

func (c *checker) replace(start, end token.Pos, text string) edit {
	return edit{c.file.Offset(start), c.file.Offset(end), text}
}
