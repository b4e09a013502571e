package model

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// A script is a program for the model, with one step per line. Declarations come first:
//
//	world acl=file
//	broker maxInflight=2
//	client ann version=4 expiry=3600
//	client bob
//	subscribe ann filter=a/# qos=1
//	publish bob topic=a/1 qos=1 count=3 &
//	crash
//
// Every step is valid in every state, and every option has a default, so that the shrinker can
// remove any of them. A pause follows each step, unless the step ends with "&" to race with the
// next one. newWorld describes the declarations, and world.perform lists the other verbs.
type script []step

// A step is a verb, the name of a client if the verb needs one, and options.
type step []string

func parseScript(text string) (s script) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			s = append(s, words)
		}
	}
	return s
}

func (s script) String() string {
	var b strings.Builder
	for _, st := range s {
		b.WriteString(st.String() + "\n")
	}
	return b.String()
}

// declaration returns the first step with the given verb, or else that verb without options.
func (s script) declaration(verb string) step {
	if i := slices.IndexFunc(s, func(st step) bool { return st.verb() == verb }); i >= 0 {
		return s[i]
	}
	return step{verb}
}

func (s step) String() string       { return strings.Join(s, " ") }
func (s step) verb() string         { return s[0] }
func (s step) options() []string    { return s[1:] }
func (s step) has(flag string) bool { return slices.Contains(s.options(), flag) }

func (s step) declares() bool {
	return slices.Contains([]string{"world", "broker", "remote", "bridge", "client", "program"}, s.verb())
}

func (s step) client() string {
	if len(s) < 2 {
		return ""
	}
	return s[1]
}

func (s step) text(key string) string {
	for _, option := range s.options() {
		if value, ok := strings.CutPrefix(option, key+"="); ok {
			return value
		}
	}
	return ""
}

const kb, mb = 1 << 10, 1 << 20

// number returns the value of an option such as count=3 or size=100KB. The default is 0.
func (s step) number(key string) int {
	value, unit := s.text(key), 1
	if digits, ok := strings.CutSuffix(value, "KB"); ok {
		value, unit = digits, kb
	} else if digits, ok := strings.CutSuffix(value, "MB"); ok {
		value, unit = digits, mb
	}
	n, err := strconv.Atoi(value)
	if err != nil && value != "" {
		panic(err)
	}
	return n * unit
}

func (s step) seconds(key string) time.Duration { return time.Duration(s.number(key)) * time.Second }
