package mosquitto

import "testing"

// mosquitto keeps its data in the plugin's database, so a mosquitto.db is outdated.
func TestNoDatabaseBesideSQLitePlugin(t *testing.T) {
	got, err := translateLines("persistence_location /v|plugin mosquitto_persist_sqlite.so", Flags{})
	if database := got.Predecessor().Database; err != nil || database != "" {
		t.Errorf("got %q, %v", database, err)
	}
}
