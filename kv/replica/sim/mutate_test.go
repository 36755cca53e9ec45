package sim

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Building the tests once for each mutant would cost far more than running them, because an edit makes the
// go command recompile every package that depends on the edited one. All mutants are therefore built into one
// program, and an environment variable selects the active one. Each function that a mutant edits gets a
// mutated copy, and the original function calls that copy if the mutant is active:
//
//	func (l *Log) f(n int) error { if activeMutant == "name" { return l.fMutant0(n) }; ... }
//	func (l *Log) fMutant0(n int) error { ...the edited body... }
//
// A mutant can therefore edit only functions, not variables, constants, types or imports.

// mutantVariable is the environment variable that holds the name of the active mutant.
const mutantVariable = "SIM_MUTANT"

// moduleRoot is the directory of go.mod, as seen from this package.
const moduleRoot = "../../.."

// edit is a replacement in a source file. The old text must occur exactly once.
type edit struct{ file, old, new string }

// applyEdits returns the edited texts of files, which are named relative to root.
func applyEdits(root string, edits []edit) (map[string]string, error) {
	texts := map[string]string{}
	for _, e := range edits {
		text, loaded := texts[e.file]
		if !loaded {
			b, err := os.ReadFile(filepath.Join(root, e.file))
			if err != nil {
				return nil, err
			}
			text = string(b)
		}
		if n := strings.Count(text, e.old); n != 1 {
			return nil, fmt.Errorf("%s holds the text to replace %d times, want once: %q", e.file, n, e.old)
		}
		texts[e.file] = strings.Replace(text, e.old, e.new, 1)
	}
	return texts, nil
}

// switchableSources returns the texts of the files that must be replaced or added, by their path in the
// module, so that the program contains all given mutants.
func switchableSources(list []mutant) (map[string]string, error) {
	files := map[string]*sourceFile{}
	var errs []error
	for _, m := range list {
		if err := addMutant(files, m); err != nil {
			errs = append(errs, fmt.Errorf("mutant %q: %w", m.name, err))
		}
	}
	texts := map[string]string{}
	for name, f := range files {
		texts[name] = f.withVariants()
		texts[path.Join(path.Dir(name), "activemutant.go")] = fmt.Sprintf(
			"package %s\n\nimport \"os\"\n\nvar activeMutant = os.Getenv(%q)\n", f.pkg, mutantVariable)
	}
	return texts, errors.Join(errs...)
}

// addMutant adds the functions that a mutant edits to files, as variants of the original functions.
func addMutant(files map[string]*sourceFile, m mutant) error {
	edited, err := applyEdits(moduleRoot, m.edits)
	if err != nil {
		return err
	}
	for name, text := range edited {
		if files[name] == nil {
			b, err := os.ReadFile(filepath.Join(moduleRoot, name))
			if err != nil {
				return err
			}
			original, err := parseSource(name, string(b))
			if err != nil {
				return err
			}
			files[name] = original
		}
		mutated, err := parseSource(name, text)
		if err != nil {
			return err
		}
		if !files[name].addVariants(m.name, mutated) {
			return fmt.Errorf("%s: an edit is outside of a function, or changes nothing", name)
		}
	}
	return nil
}

// sourceFile is a Go file that is split at its functions.
type sourceFile struct {
	pkg       string
	text      string
	functions []*ast.FuncDecl
	between   []string          // the text before each function, and after the last one
	variants  map[int][]variant // by index in functions
}

// variant is a function as a mutant has edited it.
type variant struct {
	mutant                string
	beforeName, afterName string // its text, without the name of the function
}

func parseSource(name, text string) (*sourceFile, error) {
	parsed, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	f := &sourceFile{pkg: parsed.Name.Name, text: text, variants: map[int][]variant{}}
	from := parsed.FileStart
	for _, decl := range parsed.Decls {
		if function, ok := decl.(*ast.FuncDecl); ok {
			f.functions = append(f.functions, function)
			f.between = append(f.between, f.slice(from, function.Pos()))
			from = function.End()
		}
	}
	f.between = append(f.between, f.slice(from, parsed.FileEnd))
	return f, nil
}

// slice returns the text between two positions. The only file of a token.FileSet starts at position 1.
func (f *sourceFile) slice(from, to token.Pos) string { return f.text[from-1 : to-1] }

// addVariants records the functions of mutated that differ from the functions of f. It reports whether there
// are any, and nothing else differs.
func (f *sourceFile) addVariants(mutant string, mutated *sourceFile) bool {
	if !slices.Equal(f.between, mutated.between) || f.text == mutated.text {
		return false
	}
	for i, edited := range mutated.functions {
		if original := f.functions[i]; f.slice(original.Pos(), original.End()) != mutated.slice(edited.Pos(), edited.End()) {
			v := variant{mutant: mutant, beforeName: mutated.slice(edited.Pos(), edited.Name.Pos()), afterName: mutated.slice(edited.Name.End(), edited.End())}
			f.variants[i] = append(f.variants[i], v)
		}
	}
	return true
}

// withVariants returns the text of the file with the variants at its end, and with the calls that select them.
func (f *sourceFile) withVariants() string {
	var text, copies strings.Builder
	for i, function := range f.functions {
		text.WriteString(f.between[i])
		if len(f.variants[i]) == 0 {
			text.WriteString(f.slice(function.Pos(), function.End()))
			continue
		}
		receiver, receiverName := f.nameParameters(function.Recv, "receiver")
		params, args := f.nameParameters(function.Type.Params, "param")
		fmt.Fprintf(&text, "func %s %s%s%s", receiver, f.slice(function.Name.Pos(), function.Type.Params.Pos()), params,
			f.slice(function.Type.Params.End(), function.Body.Lbrace+1))
		for n, v := range f.variants[i] {
			name := fmt.Sprint(function.Name.Name, "Mutant", n)
			fmt.Fprintf(&copies, "\n%s%s%s\n", v.beforeName, name, v.afterName)
			call := name + "(" + args + ")"
			if function.Recv != nil {
				call = receiverName + "." + call
			}
			if function.Type.Results == nil {
				fmt.Fprintf(&text, " if activeMutant == %q { %s; return };", v.mutant, call)
			} else {
				fmt.Fprintf(&text, " if activeMutant == %q { return %s };", v.mutant, call)
			}
		}
		text.WriteString(f.slice(function.Body.Lbrace+1, function.End()))
	}
	return text.String() + f.between[len(f.functions)] + copies.String()
}

// nameParameters returns a parameter list in which every parameter has a name, and the arguments that pass
// all parameters on. New names start with prefix.
func (f *sourceFile) nameParameters(list *ast.FieldList, prefix string) (params, args string) {
	if list == nil {
		return "", ""
	}
	var declared, passed []string
	for _, field := range list.List {
		for i := range max(1, len(field.Names)) {
			name := fmt.Sprint(prefix, len(declared))
			if field.Names != nil && field.Names[i].Name != "_" {
				name = field.Names[i].Name
			}
			declared = append(declared, name+" "+f.slice(field.Type.Pos(), field.Type.End()))
			if _, variadic := field.Type.(*ast.Ellipsis); variadic {
				name += "..."
			}
			passed = append(passed, name)
		}
	}
	return "(" + strings.Join(declared, ", ") + ")", strings.Join(passed, ", ")
}
