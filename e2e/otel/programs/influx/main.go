// Command influx sends the statistics of its host every second, with InfluxDB's client for Go.
// Its arguments are the server's URL and the host's name. The measurements resemble Telegraf's.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"reflect"
	"strings"
	"time"

	influxdb "github.com/influxdata/influxdb-client-go/v2"
	"github.com/influxdata/influxdb-client-go/v2/api/write"
	"github.com/shirou/gopsutil/v4/cpu"
	"github.com/shirou/gopsutil/v4/load"
	"github.com/shirou/gopsutil/v4/mem"
	"github.com/shirou/gopsutil/v4/net"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: influx URL HOST")
	}
	writer := influxdb.NewClient(os.Args[1], "").WriteAPIBlocking("shop", "hosts")
	for now := range time.Tick(time.Second) {
		points, err := collect(now)
		if err != nil {
			log.Fatal(err)
		}
		for _, point := range points {
			point.AddTag("host", os.Args[2]).AddTag("region", "eu-west-1").SortTags().SortFields()
		}
		if err := writer.WritePoint(context.Background(), points...); err != nil {
			log.Fatal(err)
		}
	}
}

func collect(now time.Time) ([]*write.Point, error) {
	cores, coresErr := cpu.Times(true)
	interfaces, interfacesErr := net.IOCounters(true)
	memory, memoryErr := mem.VirtualMemory()
	swap, swapErr := mem.SwapMemory()
	average, averageErr := load.Avg()
	if err := errors.Join(coresErr, interfacesErr, memoryErr, swapErr, averageErr); err != nil {
		return nil, err
	}
	points := []*write.Point{newPoint("mem", *memory, now), newPoint("swap", *swap, now), newPoint("system", *average, now)}
	for _, core := range cores {
		points = append(points, newPoint("cpu", core, now))
	}
	for _, counters := range interfaces {
		points = append(points, newPoint("net", counters, now))
	}
	return points, nil
}

// newPoint makes tags of a struct's strings, and fields of its numbers.
func newPoint(measurement string, statistics any, now time.Time) *write.Point {
	point := influxdb.NewPointWithMeasurement(measurement).SetTime(now)
	for field, value := range reflect.ValueOf(statistics).Fields() {
		name := strings.ToLower(field.Name)
		if value.Kind() == reflect.String {
			point.AddTag(name, value.String())
		} else {
			point.AddField(name, value.Interface())
		}
	}
	return point
}
