package config

import "slices"

// MergeValues returns the values that are in effect after a reload. They come from next, except
// that the keys for which keeps returns true stay as they are in old, or stay absent.
func MergeValues(old, next []Value, keeps func(key string) bool) (merged []Value) {
	kept := map[string]Value{}
	for _, v := range old {
		if keeps(v.Key) {
			kept[v.Key] = v
		}
	}
	for _, v := range next {
		if was, ok := kept[v.Key]; ok {
			merged = append(merged, was)
			delete(kept, v.Key)
		} else if !keeps(v.Key) {
			merged = append(merged, v)
		}
	}
	for _, v := range old { // the keys that next lacks
		if _, ok := kept[v.Key]; ok {
			merged = append(merged, v)
		}
	}
	return merged
}

// Succeeding returns a copy of c for a node that replaces another one within the same process. It
// keeps the store of old, and the settings that a process applies only once.
func (c *Config) Succeeding(old *Config) *Config {
	next := *c
	next.Store.Type, next.Store.Persistence, next.Store.DataDir = old.Store.Type, old.Store.Persistence, old.Store.DataDir
	next.Log.Format, next.Log.Timestamp = old.Log.Format, old.Log.Timestamp
	next.Process.PIDFile, next.Process.User = old.Process.PIDFile, old.Process.User
	kept := changedKeys(Keys(), c, &next)
	next.Settings = MergeValues(old.Settings, c.Settings, func(key string) bool { return slices.Contains(kept, key) })
	return &next
}
