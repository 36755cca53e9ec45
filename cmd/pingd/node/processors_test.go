package node

import (
	"testing"
	"time"
)

// A procsTuner sets GOMAXPROCS to 1 (a single P, in the terms of the Go scheduler) while the load
// is light, because that saves CPU time. It returns to Go's default as soon as one P is not enough,
// and then waits longer before it tries a single P again.
//
// The first attempt comes after one second of light load (minProbeDelay). A failed attempt doubles
// that delay, so the second attempt comes after two seconds.
func TestProcsTuner(t *testing.T) {
	const step = 100 * time.Millisecond
	// Under the usual, light load, the threads run half of the time and wait for a CPU a quarter of the
	// time, and a sync of the Raft log takes a millisecond.
	usual := cpuUsage{interval: step, ran: step / 2, waited: step / 4, sync: time.Millisecond}
	with := func(change func(*cpuUsage)) cpuUsage {
		u := usual
		change(&u)
		return u
	}
	type phase struct {
		duration   time.Duration
		usage      cpuUsage
		wantSingle bool // whether a single P is in use at the end of the phase
	}
	for name, phases := range map[string][]phase{
		"light load": {{900 * time.Millisecond, usual, false}, {step, usual, true}, {time.Hour, usual, true}},
		"idle":       {{time.Second, cpuUsage{interval: step, waited: step / 50}, true}},
		"one command takes long": {
			{time.Second, usual, true},
			{step, with(func(u *cpuUsage) { u.ran = step }), false},
			{1900 * time.Millisecond, usual, false},
			{step, usual, true},
		},
		"needs two CPUs all the time": {
			{time.Second, usual, true},
			{time.Minute, with(func(u *cpuUsage) { u.ran = 2 * step }), false},
		},
		"others keep the machine busy": {
			{time.Second, usual, true},
			{step, with(func(u *cpuUsage) { u.waited = 2 * step }), false},
			{time.Hour, with(func(u *cpuUsage) { u.waited = 2 * step }), false},
			{2 * time.Second, usual, true},
		},
		"goroutines are scheduled late": {{time.Second, usual, true}, {step, with(func(u *cpuUsage) { u.late = true }), false}},
		"the disk is slow":              {{time.Second, usual, true}, {step, with(func(u *cpuUsage) { u.sync = 5 * time.Millisecond }), false}},
	} {
		t.Run(name, func(t *testing.T) {
			var p procsTuner
			for i, phase := range phases {
				single := false
				for range phase.duration / phase.usage.interval {
					single = p.next(phase.usage)
				}
				if single != phase.wantSingle {
					t.Errorf("after phase %d: single P is %t", i+1, single)
				}
			}
		})
	}
}

// Under a load that is too high for a single P, only a small part of the time is spent trying one.
func TestProcsTunerBacksOff(t *testing.T) {
	const step = 100 * time.Millisecond
	var p procsTuner
	singleSteps := 0
	for range time.Hour / step {
		if p.next(cpuUsage{interval: step, ran: step}) {
			singleSteps++
		}
	}
	if share := float64(singleSteps) / float64(time.Hour/step); singleSteps == 0 || share > 0.01 {
		t.Errorf("%.2f %% of the time with a single P", 100*share)
	}
}

// Occasional short stalls, which are common on virtual machines, do not keep the tuner from using a
// single P.
func TestProcsTunerToleratesRareStalls(t *testing.T) {
	const step, steps = 100 * time.Millisecond, 36_000
	var p procsTuner
	singleSteps := 0
	for i := range steps {
		if p.next(cpuUsage{interval: step, ran: step / 2, late: i%100 == 99}) {
			singleSteps++
		}
	}
	if singleSteps < steps*85/100 {
		t.Errorf("%.1f %% of the time with a single P", 100*float64(singleSteps)/steps)
	}
}
