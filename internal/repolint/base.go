package main

import (
	"go/ast"
	"slices"
	"strings"
)

const (
	ruleBase    = "base"
	basePackage = "server"
	baseType    = "base"
)

// checkBase reports an assignment to a field of server's base outside openBase and the base's methods open*.
// Such an assignment makes the order of the builders matter, and nothing shows that order.
func checkBase(mod module, p *pkg) (found []finding) {
	if p.dir != basePackage {
		return nil
	}
	sources := slices.DeleteFunc(slices.Clone(p.files), func(f file) bool { return f.test })
	structs := structFields(sources)
	for _, f := range sources {
		for _, d := range f.ast.Decls {
			function, ok := d.(*ast.FuncDecl)
			if !ok || opensBase(function) {
				continue
			}
			scope := typeScope{structs: structs, variables: fieldTypes(function.Recv, function.Type.Params)}
			for _, target := range scope.changesOfBase(function) {
				found = append(found, finding{mod.place(target.Pos()), ruleBase, p.dir + "." + functionName(function),
					"changes the base after openBase: return the value, pass it, or use a part.Circle"})
			}
		}
	}
	return found
}

func opensBase(function *ast.FuncDecl) bool {
	name := functionName(function)
	return name == "openBase" || strings.HasPrefix(name, "("+baseType+").open")
}

// structFields returns the fieldTypes of each struct by its name.
func structFields(sources []file) map[string]map[string]string {
	structs := map[string]map[string]string{}
	for _, f := range sources {
		for node := range ast.Preorder(f.ast) {
			if spec, ok := node.(*ast.TypeSpec); ok {
				if definition, ok := spec.Type.(*ast.StructType); ok {
					structs[spec.Name.Name] = fieldTypes(definition.Fields)
				}
			}
		}
	}
	return structs
}

// fieldTypes returns the type's name of each field or parameter. It is "" for a type of another package.
func fieldTypes(lists ...*ast.FieldList) map[string]string {
	types := map[string]string{}
	for _, list := range lists {
		if list == nil {
			continue
		}
		for _, field := range list.List {
			kind := plainName(field.Type)
			if len(field.Names) == 0 {
				types[kind] = kind
			}
			for _, name := range field.Names {
				types[name.Name] = kind
			}
		}
	}
	return types
}

// typeScope knows the types within one function, as far as the syntax tells them.
type typeScope struct {
	structs   map[string]map[string]string
	variables map[string]string
}

// changesOfBase returns the targets of assignments that lie in the base. It follows aliases such as b := p.base.
func (s typeScope) changesOfBase(function *ast.FuncDecl) (targets []ast.Expr) {
	for node := range ast.Preorder(function) {
		assignment, ok := node.(*ast.AssignStmt)
		if !ok {
			continue
		}
		for i, target := range assignment.Lhs {
			if s.inBase(target) {
				targets = append(targets, target)
			}
			if name := plainName(target); name != "" && i < len(assignment.Rhs) {
				s.variables[name] = s.typeOf(assignment.Rhs[i])
			}
		}
	}
	return targets
}

func (s typeScope) typeOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.SelectorExpr:
		return s.structs[s.typeOf(e.X)][e.Sel.Name]
	case *ast.CallExpr:
		if plainName(e.Fun) == "openBase" {
			return baseType
		}
	}
	return s.variables[plainName(e)]
}

func (s typeScope) inBase(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.IndexExpr:
		return s.inBase(e.X)
	case *ast.SelectorExpr:
		owner := s.typeOf(e.X)
		_, ownField := s.structs[owner][e.Sel.Name]
		_, baseField := s.structs[baseType][e.Sel.Name]
		promoted := s.structs[owner][baseType] == baseType && baseField && !ownField
		return owner == baseType || promoted || s.inBase(e.X)
	}
	return false
}
