package config

import "strings"

// Nearest returns the candidate that name is probably a misspelling of, or "" if there is none.
func Nearest(name string, candidates []string) string { return nearest(name, candidates) }

// Declaration returns the declaration of a key, which may be that of a section. It returns nil if
// there is no such key.
func Declaration(name string) *Key { return Declarations()(name) }

// Declarations returns a function that is like Declaration, but faster for many keys.
func Declarations() func(name string) *Key {
	all := index(append(Keys(), SectionKeys()...))
	return func(name string) *Key {
		if first, last := strings.IndexByte(name, '.'), strings.LastIndexByte(name, '.'); first < last {
			name = name[:first+1] + anyName + name[last:]
		}
		return all[name]
	}
}
