package ctl

import "net/url"

// filters holds the optional arguments that narrow a selection, by the name of their parameter. An
// absent one is nil.
type filters map[string]*string

// query returns the filters together with the other parameters, which are given as for params.
func (f filters) query(others ...string) url.Values {
	query := params(others...)
	for name, value := range f {
		if value != nil {
			query.Set(name, *value)
		}
	}
	return query
}

// checkForDeletion refuses an empty value. It is probably an unset shell variable, which must not
// select more than was meant.
func (f filters) checkForDeletion() error {
	for name, value := range f {
		if value != nil && *value == "" {
			return UsageError("the " + name + " is empty\nleave it out to select regardless of it")
		}
	}
	return nil
}
