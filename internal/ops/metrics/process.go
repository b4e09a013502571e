package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Process holds the resource use of this process. A value is 0 if the operating system does not
// report it.
type Process struct {
	CPUSeconds    float64 // user and system CPU time since startup
	ResidentBytes float64
}

// ReadProcess returns the same values as the metrics process_cpu_seconds_total and
// process_resident_memory_bytes.
func ReadProcess() (p Process) {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	all, _ := r.Gather() // the collector omits the values that it cannot read
	for _, f := range all {
		switch f.GetName() {
		case "process_cpu_seconds_total":
			p.CPUSeconds = f.GetMetric()[0].GetCounter().GetValue()
		case "process_resident_memory_bytes":
			p.ResidentBytes = f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	return p
}
