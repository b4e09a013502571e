package main

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// An empty value is usually an unset shell variable. If it counted as absent, a command could use
// another broker, or select more than was meant.

// mayBeEmptyTag marks a flag or an argument whose empty value is harmless, such as the filter of a
// listing, or means something, such as a payload.
const mayBeEmptyTag = "mayBeEmpty"

// checkEmptyValues refuses the empty flags and arguments of the selected command.
func checkEmptyValues(parsed *kong.Context) error {
	values := slices.Clone(parsed.Selected().Positional)
	for _, f := range parsed.Flags() {
		values = append(values, f.Value)
	}

	for _, v := range values {
		if v.Name == "set" {
			if err := checkEmptyDataDir(v.Target.Interface().([]string), os.Environ()); err != nil {
				return err
			}
		}

		// Settings are trimmed, so a blank directory would count as absent too.
		isBlankDir := v.Name == "data-dir" && strings.TrimSpace(v.Target.String()) == ""
		if !v.Set || v.Tag.Has(mayBeEmptyTag) || (!isEmpty(v.Target) && !isBlankDir) {
			continue
		}
		name := "--" + v.Name
		if v.Flag == nil {
			name = "the argument <" + v.Name + ">"
		} else if !slices.ContainsFunc(parsed.Path, func(p *kong.Path) bool { return p.Flag == v.Flag }) {
			name = strings.Join(v.Tag.Envs, " or ")
		}
		return emptyError(name, v.Required)
	}
	return nil
}

func emptyError(name string, isRequired bool) error {
	if isRequired {
		return fmt.Errorf("%s is empty; give it a value", name)
	}
	return fmt.Errorf("%s is empty; give it a value, or leave it out", name)
}

func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String:
		return v.Len() == 0
	case reflect.Pointer:
		return isEmpty(v.Elem())
	case reflect.Slice:
		for _, element := range v.Seq2() {
			if element.Kind() == reflect.String && isEmpty(element) {
				return true
			}
		}
		return v.Len() == 0 // kong splits an empty value into no elements
	}
	return false
}

// checkEmptyDataDir covers the other spellings of --data-dir. An empty key returns to its default,
// which for this key is the store of another broker.
func checkEmptyDataDir(set, environ []string) error {
	has := func(settings []string, key string) bool {
		return slices.ContainsFunc(settings, func(setting string) bool {
			name, value, _ := strings.Cut(setting, "=")
			return config.NormalizeKey(name) == config.NormalizeKey(key) && strings.TrimSpace(value) == ""
		})
	}
	switch {
	case has(set, "dataDir"):
		return emptyError("--set dataDir", false)
	case has(environ, "ROCKETMQTT_DATA_DIR"):
		return emptyError("ROCKETMQTT_DATA_DIR", false)
	}
	return nil
}
