package config

import (
	"fmt"
	"strings"
)

// KeyError is a problem with the value of a key, or with the file that the key names.
type KeyError struct {
	Key string
	Err error
}

// Error implements error.
func (e *KeyError) Error() string { return e.Key + ": " + e.Err.Error() }

// Unwrap returns the underlying error.
func (e *KeyError) Unwrap() error { return e.Err }

// Validation is the result of Options.Validate.
type Validation struct {
	Errors   []KeyError
	Warnings []KeyError

	// Entries holds the number of users in each password file and of rules in each ACL file, by key
	// name.
	Entries map[string]int
}

// validate runs Options.Validate and reports each problem together with the source of its key.
func (l *loader) validate(validate func(*Config) Validation) {
	if validate == nil {
		return
	}
	v := validate(l.config)
	for _, e := range v.Errors {
		l.fail("%s: %w", l.withSource(e.Key), e.Err)
	}
	for _, w := range v.Warnings {
		l.warn("%s: %v", l.withSource(w.Key), w.Err)
	}
	l.entries = v.Entries
	for key, n := range v.Entries {
		if strings.HasSuffix(key, "aclFile") {
			l.reasons[key] = fmt.Sprintf("%s; rules: %d", l.settings[key].from, n)
		}
	}
}
