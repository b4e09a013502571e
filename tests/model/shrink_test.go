package model

import (
	"slices"
	"strings"
	"testing"
)

// shrink removes steps and options from s for as long as the script still fails.
func shrink(s script, fails func(script) bool) script {
	for before := ""; before != s.String(); {
		before = s.String()
		s = shrinkSteps(s, fails)
		s = shrinkKeys(s, fails)
		s = shrinkOptions(s, fails)
	}
	return s
}

func shrinkSteps(s script, fails func(script) bool) script {
	head, body := script(where(s, step.declares)), script(where(s, func(st step) bool { return !st.declares() }))
	body = minimize(body, func(body script) bool { return fails(slices.Concat(head, body)) })
	head = minimize(head, func(head script) bool { return fails(slices.Concat(head, body)) })
	return slices.Concat(head, body)
}

// shrinkKeys removes an option from all steps at once, such as a topic that they have to agree on.
func shrinkKeys(s script, fails func(script) bool) script {
	tried := map[string]bool{}
	for _, word := range strings.Fields(s.String()) {
		key, _, ok := strings.Cut(word, "=")
		if !ok || tried[key] {
			continue
		}
		tried[key] = true
		var simpler script
		for _, st := range s {
			simpler = append(simpler, where(st, func(word string) bool { return !strings.HasPrefix(word, key+"=") }))
		}
		if fails(simpler) {
			s = simpler
		}
	}
	return s
}

func shrinkOptions(s script, fails func(script) bool) script {
	for i, st := range s {
		with := func(verb string, options []string) script {
			return slices.Concat(s[:i], script{append(step{verb}, options...)}, s[i+1:])
		}
		if !st.declares() && st.String() != "wait" && fails(with("wait", nil)) {
			s = with("wait", nil) // only the pause after the step matters
			continue
		}
		s = with(st.verb(), minimize(st.options(), func(options []string) bool { return fails(with(st.verb(), options)) }))
	}
	return s
}

// minimize removes ever shorter runs of elements, starting from the end.
func minimize[S ~[]E, E any](list S, fails func(S) bool) S {
	for n := max(len(list)/2, 1); n > 0; n /= 2 {
		for end := len(list); end > 0; end -= n {
			if shorter := slices.Concat(list[:max(end-n, 0)], list[end:]); fails(shorter) {
				list = shorter
			}
		}
	}
	return list
}

func TestShrink(t *testing.T) {
	s := append(generate(1, nil, nil), parseScript("publish zed qos=2 retain size=9\nwait for=3\ncrash for=99 wipe")...)
	got := shrink(s, func(s script) bool {
		return slices.ContainsFunc(s, func(st step) bool { return st.has("zed") && st.has("retain") }) &&
			strings.Contains(s.String(), "crash for=99")
	})
	if want := "publish zed retain\ncrash for=99\n"; got.String() != want {
		t.Errorf("got:\n%vwant:\n%s", got, want)
	}
}
