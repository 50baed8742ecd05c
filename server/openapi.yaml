# The HTTP API in OpenAPI's notation; docs/reference/API.md explains it in words. Served at
# /api/v1/openapi.yaml. A test compares it with the routes and sends every x-example.
#
# x-route is the pattern by which the server knows a path, where it is another one.
openapi: 3.0.3
info:
  title: Varve
  version: v1
  license: {name: Apache-2.0, url: https://www.apache.org/licenses/LICENSE-2.0}
  description: |
    Everything is served at the root, under /prometheus, and under the route prefix.
    Endpoints with GET accept HEAD too. Those that allow cross-origin requests accept OPTIONS.
    Queries and deletions of series take the parameters of POST in the address or in a form.
    Varve's own endpoints refuse a write with unknown parameters or fields, empty conditions or
    Content-Range. A read names what it ignores in Varve-Warning. All take stale, and any parameter that begins with _.
servers: [{url: http://127.0.0.1:7480}]
security: [{}, {basic: []}, {bearer: []}]
tags:
  - {name: write, description: samples in}
  - {name: read, description: samples out}
  - {name: status, description: what the node is and does}
  - {name: rules, description: recording and alerting rules}
  - {name: alertmanager, description: 'the embedded Alertmanager, with the parameters and bodies of Alertmanager''s API v2'}
  - {name: keyspaces, description: values of any bytes under keys of any bytes}
  - {name: admin, description: changes of the whole node}
  - {name: pages, description: the web UI}
paths:
  /api/v1/write:
    post: &remotewrite
      tags: [write]
      summary: Prometheus remote write 1.0 and 2.0
      x-example: 'curl --data-binary @request.snappy -H ''Content-Type: application/x-protobuf'' -H ''Content-Encoding: snappy'' http://127.0.0.1:7480/api/v1/write'
      parameters: [{$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/extraLabel'}]
      requestBody:
        required: true
        description: A WriteRequest, or an io.prometheus.write.v2.Request, in snappy's block format.
        content: {application/x-protobuf: {schema: {type: string, format: binary}}}
      responses: &stored
        '204': {description: All of it is on disk.}
        '400': {$ref: '#/components/responses/Refused'}
        '429': {$ref: '#/components/responses/Later'}
        '503': {$ref: '#/components/responses/Later'}
  /api/v1/push: {post: *remotewrite}
  /api/prom/push: {post: *remotewrite}
  /api/v1/receive: {post: *remotewrite}
  /write:
    post: &influx
      tags: [write]
      summary: InfluxDB's line protocol, as versions 1 and 2 accept it
      x-example: 'curl --data-binary ''cpu,host=h1 usage_user=1.5'' ''http://127.0.0.1:7480/write?db=telegraf'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/extraLabel'}
        - {name: db, in: query, schema: {type: string}, description: Becomes the label db., example: telegraf}
        - {name: rp, in: query, schema: {type: string}, description: 'Becomes the label rp, unless it is autogen.'}
        - {name: bucket, in: query, schema: {type: string}, description: The same for version 2.}
        - {name: precision, in: query, schema: {type: string, enum: [ns, us, ms, s, m, h], default: ns}, description: Unit of the timestamps.}
      requestBody: {required: true, content: {text/plain: {schema: {type: string}, example: 'cpu,host=h1 usage_user=1.5 1700000000000000000'}}}
      responses: *stored
  /api/v2/write: {post: *influx}
  /api/v3/write_lp:
    post:
      tags: [write]
      summary: InfluxDB's line protocol, as version 3 accepts it
      x-example: 'curl --data-binary ''cpu,host=h1 usage_user=1.5'' ''http://127.0.0.1:7480/api/v3/write_lp?db=telegraf'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/extraLabel'}
        - {name: db, in: query, schema: {type: string}, description: Becomes the label db., example: telegraf}
        - {name: precision, in: query, schema: {type: string, enum: [auto, nanosecond, microsecond, millisecond, second], default: auto}, description: Unit of the timestamps.}
      requestBody: {required: true, content: {text/plain: {schema: {type: string}, example: 'cpu,host=h1 usage_user=1.5 1700000000'}}}
      responses: *stored
  /influx/write: {post: *influx}
  /influx/api/v2/write: {post: *influx}
  /ping:
    get: &ping
      tags: [write]
      summary: The health check that senders of the line protocol use
      x-example: 'curl http://127.0.0.1:7480/ping'
      responses: {'204': {description: There is.}}
  /influx/ping: {get: *ping}
  /health:
    get: &influxhealth
      tags: [write]
      summary: The same in InfluxDB 2's words
      x-example: 'curl http://127.0.0.1:7480/health'
      responses: {'200': {description: All is well., content: {application/json: {schema: {type: object}, example: {name: influxdb, status: pass}}}}}
  /influx/health: {get: *influxhealth}
  /query:
    get: &influxquery
      tags: [write]
      summary: Queries that senders of the line protocol run before they write; CREATE DATABASE does nothing, and SELECT, DELETE and DROP get an error
      x-example: 'curl ''http://127.0.0.1:7480/query?q=CREATE+DATABASE+telegraf'''
      parameters: [{name: q, in: query, schema: {type: string}}]
      responses: {'200': {description: What they want to hear., content: {application/json: {schema: {type: object}, example: {results: []}}}}}
    post: *influxquery
  /influx/query: {get: *influxquery, post: *influxquery}
  /api/v1/import/prometheus:
    post: &importtext
      tags: [write]
      summary: Metrics as they are exposed to scrapers, Prometheus's text format or OpenMetrics
      x-example: 'curl --data-binary ''up 1'' ''http://127.0.0.1:7480/api/v1/import/prometheus?extra_label=job=node'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/extraLabel'}
        - {name: timestamp, in: query, schema: {type: integer}, description: 'Milliseconds: the time of samples that have none, instead of now.'}
      requestBody: {required: true, content: {text/plain: {schema: {type: string}, example: 'up{job="node"} 1'}, application/openmetrics-text: {schema: {type: string}}}}
      responses: *stored
    put: *importtext
  /api/v1/import/prometheus/metrics/{labels}:
    x-route: /api/v1/import/prometheus/metrics/*
    parameters: [{name: labels, in: path, required: true, schema: {type: string}, description: 'Names and values of labels for every series, separated by slashes.', example: job/backup}]
    post: &push
      tags: [write]
      summary: The same for the clients of a Pushgateway
      x-example: 'curl --data-binary ''backup_ok 1'' http://127.0.0.1:7480/api/v1/import/prometheus/metrics/job/backup'
      parameters: [{$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/extraLabel'}]
      requestBody: {required: true, content: {text/plain: {schema: {type: string}, example: 'backup_ok 1'}}}
      responses:
        '200': {description: All of it is on disk.}
        '400': {$ref: '#/components/responses/Refused'}
        '429': {$ref: '#/components/responses/Later'}
        '503': {$ref: '#/components/responses/Later'}
    put: *push
  /api/v1/import:
    post: &importlines
      tags: [write]
      summary: JSON lines, as VictoriaMetrics and /api/v1/export write them
      x-example: 'curl --data-binary ''{"metric":{"__name__":"up","job":"node"},"values":[1],"timestamps":[1767225600000]}'' http://127.0.0.1:7480/api/v1/import'
      parameters: [{$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/extraLabel'}]
      requestBody:
        required: true
        content:
          application/x-ndjson:
            schema: {$ref: '#/components/schemas/Line'}
            example: {metric: {__name__: up, job: node}, values: [1, 0.5], timestamps: [1767225600000, 1767225615000]}
      responses: *stored
    put: *importlines
  /api/v1/import/csv:
    post: &importcsv
      tags: [write]
      summary: Rows of cells, as VictoriaMetrics reads them
      x-example: 'curl --data-binary 1767225600,kitchen,21.5 ''http://127.0.0.1:7480/api/v1/import/csv?format=1:time:unix_s,2:label:room,3:metric:temperature'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/extraLabel'}
        - {name: format, in: query, required: true, schema: {type: string}, description: 'What the columns are: a list of column:kind:name. Kinds are metric, label and time, whose names are unix_s, unix_ms, unix_us, unix_ns, rfc3339 and custom:layout.'}
        - {name: timestamp, in: query, schema: {type: integer}, description: 'Milliseconds: the time of rows that have none, instead of now.'}
      requestBody: {required: true, content: {text/csv: {schema: {type: string}, example: '1767225600,kitchen,21.5'}}}
      responses: *stored
    put: *importcsv
  /api/v1/otlp/v1/metrics:
    post: &otlp
      tags: [write]
      summary: OpenTelemetry's metrics, OTLP over HTTP in protobuf or JSON
      x-example: 'curl -d ''{"resourceMetrics":[]}'' -H ''Content-Type: application/json'' http://127.0.0.1:7480/api/v1/otlp/v1/metrics'
      parameters: [{$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/extraLabel'}]
      requestBody: {required: true, content: {application/x-protobuf: {schema: {type: string, format: binary}}, application/json: {schema: {type: object}, example: {resourceMetrics: []}}}}
      responses:
        '200': {description: 'Stored; partialSuccess reports what was rejected.', content: {application/json: {schema: {type: object}, example: {}}}}
        '400': {$ref: '#/components/responses/Refused'}
        '429': {$ref: '#/components/responses/Later'}
        '503': {$ref: '#/components/responses/Later'}
  /otlp/v1/metrics: {post: *otlp}
  /opentelemetry/v1/metrics: {post: *otlp}
  /v1/metrics: {post: *otlp}
  /internal/resetRollupResultCache:
    get: &resetcache
      tags: [write]
      summary: For scripts that were written for VictoriaMetrics. It does nothing, because a write outdates cached results.
      x-example: 'curl http://127.0.0.1:7480/internal/resetRollupResultCache'
      responses: {'200': {description: No cached result is outdated.}}
    post: *resetcache
  /api/v1/query:
    get: &query
      tags: [read]
      summary: PromQL at one time
      x-example: 'curl http://127.0.0.1:7480/api/v1/query --data-urlencode ''query=sum by (job) (up)'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/labelFilter'}
        - {$ref: '#/components/parameters/filters'}
        - {$ref: '#/components/parameters/partial'}
        - {$ref: '#/components/parameters/gaps'}
        - {$ref: '#/components/parameters/query'}
        - {$ref: '#/components/parameters/time'}
        - {$ref: '#/components/parameters/timeout'}
        - {$ref: '#/components/parameters/lookback'}
        - {$ref: '#/components/parameters/startTimestamps'}
        - {name: check_deltas, in: query, schema: {type: boolean}, description: Adds an info if the first selector reads native deltas.}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/stats'}
        - {$ref: '#/components/parameters/executor'}
        - {$ref: '#/components/parameters/resolution'}
        - {$ref: '#/components/parameters/dialect'}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {resultType: vector, result: [{metric: {job: node}, value: [1893456000, '1']}]}}}}}
        default: {$ref: '#/components/responses/Error'}
    post: *query
  /api/v1/query_range:
    get: &queryrange
      tags: [read]
      summary: PromQL over a range of time
      x-example: 'curl http://127.0.0.1:7480/api/v1/query_range --data-urlencode ''query=sum by (job) (rate(http_requests_total[5m]))'' -d start=1893452400 -d end=1893456000 -d step=15s'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/labelFilter'}
        - {$ref: '#/components/parameters/filters'}
        - {$ref: '#/components/parameters/partial'}
        - {$ref: '#/components/parameters/gaps'}
        - {$ref: '#/components/parameters/query'}
        - {name: start, in: query, required: true, schema: {type: string}, example: '1893452400'}
        - {name: end, in: query, required: true, schema: {type: string}, example: '2029-12-31T23:00:00Z'}
        - {name: step, in: query, required: true, schema: {type: string}, example: 15s}
        - {name: histograms, in: query, schema: {type: string, enum: [exact]}, description: Adds native histograms without loss as data.exactHistograms.}
        - {$ref: '#/components/parameters/timeout'}
        - {$ref: '#/components/parameters/lookback'}
        - {$ref: '#/components/parameters/startTimestamps'}
        - {name: check_deltas, in: query, schema: {type: boolean}, description: Adds an info if the first selector reads native deltas.}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/stats'}
        - {$ref: '#/components/parameters/executor'}
        - {$ref: '#/components/parameters/resolution'}
        - {$ref: '#/components/parameters/dialect'}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {resultType: matrix, result: [{metric: {job: node}, values: [[1893452400, '1'], [1893452415, '1']]}]}}}}}
        default: {$ref: '#/components/responses/Error'}
    post: *queryrange
  /api/v1/query_explain:
    get: &explain
      tags: [read]
      summary: How a query would be evaluated; with execute=true, what each part cost
      x-example: 'curl http://127.0.0.1:7480/api/v1/query_explain --data-urlencode ''query=sum(rate(http_requests_total[5m]))'' -d execute=true'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/partial'}
        - {$ref: '#/components/parameters/gaps'}
        - {$ref: '#/components/parameters/query'}
        - {$ref: '#/components/parameters/time'}
        - {$ref: '#/components/parameters/start'}
        - {$ref: '#/components/parameters/end'}
        - {name: step, in: query, schema: {type: string}, description: Makes it a range query.}
        - {name: execute, in: query, schema: {type: boolean}}
        - {$ref: '#/components/parameters/timeout'}
        - {$ref: '#/components/parameters/lookback'}
        - {$ref: '#/components/parameters/stats'}
        - {name: nocache, in: query, schema: {type: boolean}}
        - {name: limit, in: query, schema: {type: integer}, description: As in a query; it does not change the plan.}
        - {name: histograms, in: query, schema: {type: string, enum: [exact]}, description: As in a query; it does not change the plan.}
        - {$ref: '#/components/parameters/executor'}
        - {$ref: '#/components/parameters/resolution'}
        - {$ref: '#/components/parameters/dialect'}
      responses: &object
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {}}}}}
        default: {$ref: '#/components/responses/Error'}
    post: *explain
  /api/v1/query_changes:
    get: &queryChanges
      tags: [read]
      summary: The label values and metrics that differ most in a range from the time before
      x-example: 'curl http://127.0.0.1:7480/api/v1/query_changes --data-urlencode ''query=sum(rate(http_requests_total[5m]))'' -d start=1767225600 -d end=1767227400'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/partial'}
        - {$ref: '#/components/parameters/gaps'}
        - {$ref: '#/components/parameters/startTimestamps'}
        - {$ref: '#/components/parameters/query'}
        - {name: start, in: query, required: true, schema: {type: string}, description: The start of the range.}
        - {name: end, in: query, schema: {type: string}, description: The end of the range; at the latest and by default now.}
        - {name: baseline, in: query, schema: {type: string}, description: How long before start the comparison begins; by default four times the range. Without it the range moves to where the change began.}
        - {name: job, in: query, schema: {type: string}, description: Whose metrics are searched; by default the jobs of the query.}
        - {name: jobs, in: query, schema: {type: string, enum: [own, near, all]}, description: How far the search goes into other jobs; by default near unless job or a selector is given.}
        - {name: 'match[]', in: query, schema: {type: string}, description: One selector for the series that are searched.}
        - {name: limit, in: query, schema: {type: integer, default: 12, maximum: 100}, description: The most findings in each list.}
        - {$ref: '#/components/parameters/dialect'}
        - {$ref: '#/components/parameters/timeout'}
      responses: *object
    post: *queryChanges
  /api/v1/query_why:
    get: &why
      tags: [read]
      summary: Which part of a query leaves its result empty, with corrections that return series
      x-example: 'curl http://127.0.0.1:7480/api/v1/query_why --data-urlencode ''query=up{job="nodee"}'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/gaps'}
        - {$ref: '#/components/parameters/query'}
        - {$ref: '#/components/parameters/time'}
        - {$ref: '#/components/parameters/start'}
        - {$ref: '#/components/parameters/end'}
        - {name: step, in: query, schema: {type: string}, description: Makes it a range query.}
        - {$ref: '#/components/parameters/timeout'}
        - {$ref: '#/components/parameters/lookback'}
        - {$ref: '#/components/parameters/resolution'}
        - {$ref: '#/components/parameters/dialect'}
      responses: *object
    post: *why
  /api/v1/query_exemplars:
    get: &exemplars
      tags: [read]
      summary: Exemplars of the series that a query selects
      x-example: 'curl http://127.0.0.1:7480/api/v1/query_exemplars --data-urlencode ''query=http_request_seconds_bucket'' -d start=1893452400 -d end=1893456000'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/labelFilter'}
        - {$ref: '#/components/parameters/filters'}
        - {$ref: '#/components/parameters/query'}
        - {$ref: '#/components/parameters/dialect'}
        - {$ref: '#/components/parameters/start'}
        - {$ref: '#/components/parameters/end'}
      responses:
        '200': {description: Exemplars by series., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: [{seriesLabels: {__name__: http_request_seconds_bucket, le: '0.1'}, exemplars: [{labels: {trace_id: 4bf92f}, value: '0.07', timestamp: 1893455000.5}]}]}}}}
        default: {$ref: '#/components/responses/Error'}
    post: *exemplars
  /api/v1/format_query:
    get: &format
      tags: [read]
      summary: A query, formatted
      x-example: 'curl http://127.0.0.1:7480/api/v1/format_query --data-urlencode ''query=sum(up)by(job)'''
      parameters: [{$ref: '#/components/parameters/query'}, {$ref: '#/components/parameters/dialect'}]
      responses:
        '200': {description: The text., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: sum by (job) (up)}}}}
        default: {$ref: '#/components/responses/Error'}
    post: *format
  /api/v1/parse_query:
    get: &parse
      tags: [read]
      summary: The syntax tree of a query
      x-example: 'curl http://127.0.0.1:7480/api/v1/parse_query -d query=up'
      parameters: [{$ref: '#/components/parameters/query'}, {$ref: '#/components/parameters/dialect'}]
      responses: *object
    post: *parse
  /api/v1/series:
    get: &series
      tags: [read]
      summary: Label sets of series
      x-example: 'curl http://127.0.0.1:7480/api/v1/series --data-urlencode ''match[]=up{job="node"}'''
      parameters: &matched
        - {$ref: '#/components/parameters/gaps'}
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/labelFilter'}
        - {$ref: '#/components/parameters/filters'}
        - {$ref: '#/components/parameters/match'}
        - {$ref: '#/components/parameters/start'}
        - {$ref: '#/components/parameters/end'}
        - {$ref: '#/components/parameters/limit'}
      responses:
        '200': {description: Label sets., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: [{__name__: up, job: node, instance: 'a:9100'}]}}}}
        default: {$ref: '#/components/responses/Error'}
    post: *series
  /api/v1/labels:
    get: &labels
      tags: [read]
      summary: Names of labels
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/labels?limit=100'''
      parameters: *matched
      responses: &texts
        '200': {description: Texts in order., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: [instance, job]}}}}
        default: {$ref: '#/components/responses/Error'}
    post: *labels
  /api/v1/label/{name}/values:
    parameters: [{$ref: '#/components/parameters/labelFilter'}, {$ref: '#/components/parameters/filters'}, {name: name, in: path, required: true, schema: {type: string}, description: 'Name of the label; others than letters, digits and underscores may be escaped as U__...', example: job}]
    get: &values
      tags: [read]
      summary: Values of a label
      x-example: 'curl http://127.0.0.1:7480/api/v1/label/job/values'
      parameters: *matched
      responses: *texts
    post: *values
  /api/v1/metadata:
    get:
      tags: [read]
      summary: Type, unit and help of metrics
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/metadata?metric=varve_build_info'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/labelFilter'}
        - {$ref: '#/components/parameters/filters'}
        - {$ref: '#/components/parameters/metric'}
        - {$ref: '#/components/parameters/limit'}
        - {name: limit_per_metric, in: query, schema: {type: integer}}
      responses:
        '200': {description: By metric., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {up: [{type: gauge, unit: '', help: ''}]}}}}}
        default: {$ref: '#/components/responses/Error'}
  /api/v1/read:
    post:
      tags: [read]
      summary: Prometheus remote read, sampled and streamed
      x-example: 'curl --data-binary @request.snappy -H ''Content-Type: application/x-protobuf'' -H ''Content-Encoding: snappy'' http://127.0.0.1:7480/api/v1/read'
      parameters: [{$ref: '#/components/parameters/labelFilter'}, {$ref: '#/components/parameters/filters'}, {$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/denyPartial'}, {$ref: '#/components/parameters/gaps'}, {name: stored, in: query, schema: {type: string, enum: ['1']}, description: Streamed chunks keep start timestamps and get no external labels.}]
      requestBody: {required: true, description: A prompb.ReadRequest in snappy's block format., content: {application/x-protobuf: {schema: {type: string, format: binary}}}}
      responses:
        '200': {description: 'Samples, or chunks when the client accepts them.', content: {application/x-protobuf: {schema: {type: string, format: binary}}, 'application/x-streamed-protobuf; proto=prometheus.ChunkedReadResponse': {schema: {type: string, format: binary}}}}
        '206': {description: 'The same, without what the headers X-Varve-Samples-Gone and X-Varve-Damaged name.'}
        default: {$ref: '#/components/responses/Error'}
  /api/v1/export:
    get: &export
      tags: [read]
      summary: All samples of series, as JSON lines
      x-example: 'curl http://127.0.0.1:7480/api/v1/export --data-urlencode ''match[]=up{job="node"}'' -d start=2026-01-01T00:00:00Z'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/labelFilter'}
        - {$ref: '#/components/parameters/filters'}
        - {$ref: '#/components/parameters/match'}
        - {$ref: '#/components/parameters/start'}
        - {$ref: '#/components/parameters/end'}
        - {name: max_rows_per_line, in: query, schema: {type: integer, default: 100000, maximum: 1000000}}
        - {$ref: '#/components/parameters/denyPartial'}
        - {$ref: '#/components/parameters/gaps'}
      responses:
        '200': {description: Lines; native histograms are left out and counted in the trailer X-Varve-Histograms-Skipped. X-Varve-Samples-Gone and X-Varve-Damaged name what else is missing., content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/Line'}, example: {metric: {__name__: up, job: node}, values: [1], timestamps: [1767225600000]}}}}
        default: {$ref: '#/components/responses/Error'}
    post: *export
  /federate:
    get:
      tags: [read]
      summary: The newest samples of series, in the text format
      x-example: 'curl -G http://127.0.0.1:7480/federate --data-urlencode ''match[]=up'''
      parameters: [{$ref: '#/components/parameters/labelFilter'}, {$ref: '#/components/parameters/filters'}, {$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/match'}, {$ref: '#/components/parameters/denyPartial'}, {$ref: '#/components/parameters/gaps'}]
      responses: {'200': &exposition {description: Text exposition., content: {text/plain: {schema: {type: string}, example: 'up{job="node",instance="a:9100"} 1 1893456000000'}}}}
  /api/v1/targets:
    get:
      tags: [status]
      summary: What is scraped, with health and last error
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/targets?state=active'''
      parameters:
        - {name: state, in: query, schema: {type: string, enum: [active, dropped, any]}}
        - {name: scrapePool, in: query, schema: {type: string}}
      responses: *object
  /api/v1/targets/dropped:
    get:
      tags: [status]
      summary: Every job with its count of dropped targets; with scrapePool, those targets and the rule that dropped each
      x-example: 'curl http://127.0.0.1:7480/api/v1/targets/dropped'
      parameters:
        - {name: scrapePool, in: query, schema: {type: string}}
        - {name: search, in: query, schema: {type: string}, description: 'Words that the discovered labels contain, each a value or name=value.'}
        - {name: rule, in: query, schema: {type: integer}, description: 'Only the targets that this rule dropped, counted from 1.'}
        - {name: limit, in: query, schema: {type: integer, default: 50, maximum: 1000}}
      responses: *object
  /api/v1/targets/monitors:
    get:
      tags: [status]
      summary: Every ServiceMonitor, PodMonitor and PrometheusRule, with its targets, the reason why it has none, or its refusal
      x-example: 'curl http://127.0.0.1:7480/api/v1/targets/monitors'
      responses: *object
  /api/v1/targets/relabel_steps:
    get: &relabelsteps
      tags: [status]
      summary: What each of a job's relabel_configs makes of a label set
      x-example: 'curl http://127.0.0.1:7480/api/v1/targets/relabel_steps -d scrapePool=node --data-urlencode ''labels={"env":"prod"}'''
      parameters:
        - {name: scrapePool, in: query, required: true, schema: {type: string}}
        - {name: labels, in: query, required: true, schema: {type: string}, description: A JSON object.}
      x-answer: 400
      responses: {'200': {description: The steps.}, '400': {description: 'There is no such job, or the labels are no JSON object.'}}
    post: *relabelsteps
  /api/v1/targets/metadata:
    get:
      tags: [status]
      summary: Metadata of scraped metrics
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/targets/metadata?limit=10'''
      parameters:
        - {name: match_target, in: query, schema: {type: string}, example: '{job="node"}'}
        - {$ref: '#/components/parameters/metric'}
        - {$ref: '#/components/parameters/limit'}
      responses: *object
  /api/v1/scrape_pools: {get: {tags: [status], summary: Names of scrape jobs, x-example: 'curl http://127.0.0.1:7480/api/v1/scrape_pools', responses: *object}}
  /api/v1/rules:
    get:
      tags: [rules]
      summary: Rule groups, their health and their alerts
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/rules?type=alert'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {name: type, in: query, schema: {type: string, enum: [alert, record]}}
        - {name: 'file[]', in: query, schema: {type: array, items: {type: string}}, description: Files or namespaces.}
        - {name: 'rule_group[]', in: query, schema: {type: array, items: {type: string}}}
        - {name: 'rule_name[]', in: query, schema: {type: array, items: {type: string}}}
        - {name: 'match[]', in: query, schema: {type: array, items: {type: string}}, description: Selectors for the labels of rules.}
        - {name: exclude_alerts, in: query, schema: {type: boolean}}
        - {name: sent_labels, in: query, schema: {type: boolean}, description: 'Gives each alert its sentLabels: those after external labels and relabelling, empty if it is dropped.'}
        - {name: schedules, in: query, schema: {type: boolean}, description: Adds the phase of each group and the defaults of the server.}
        - {name: group_limit, in: query, schema: {type: integer}, description: Groups on one page.}
        - {name: group_next_token, in: query, schema: {type: string}, description: The groupNextToken of the previous page.}
      responses: *object
  /api/v1/rules/replay:
    get: &replay
      tags: [rules]
      summary: When alerting rules would have fired, and what differs from the stored ALERTS
      x-example: 'curl http://127.0.0.1:7480/api/v1/rules/replay --data-urlencode ''group={name: uptime, rules: [{alert: Down, expr: up == 0, for: 5m}]}'' -d start=1767225600 -d end=1767227400'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/partial'}
        - {$ref: '#/components/parameters/gaps'}
        - {name: group, in: query, required: true, schema: {type: array, items: {type: string}}, description: A rule group in YAML or JSON.}
        - {name: start, in: query, required: true, schema: {type: string}, description: The start of the range.}
        - {name: end, in: query, schema: {type: string}, description: The end of the range; at the latest and by default now.}
        - {name: alert, in: query, schema: {type: array, items: {type: string}}, description: The name of an alert to replay; by default all.}
        - {name: first_group, in: query, schema: {type: integer}, description: The nextGroup of the previous response.}
        - {name: max_source_resolution, in: query, schema: {type: string}, description: As in a range query.}
        - {$ref: '#/components/parameters/timeout'}
      responses: *object
    post: *replay
  /api/v1/alerts: {get: {tags: [rules], summary: Pending and firing alerts, x-example: 'curl http://127.0.0.1:7480/api/v1/alerts', parameters: [{$ref: '#/components/parameters/tenant'}], responses: *object}}
  /config/v1/rules:
    get:
      tags: [rules]
      summary: The definitions of all rule groups, by namespace
      x-example: 'curl http://127.0.0.1:7480/config/v1/rules'
      parameters: [{$ref: '#/components/parameters/tenant'}]
      responses: &definitions {'200': {description: YAML., content: {application/yaml: {schema: {type: string}}}}, '404': {description: There is no such namespace or group.}}
  /config/v1/rules/{namespace}:
    parameters: [{name: namespace, in: path, required: true, schema: {type: string}, example: shop}]
    get: {tags: [rules], summary: The rule groups of a namespace, x-example: 'curl http://127.0.0.1:7480/config/v1/rules/billing', x-answer: 404, responses: *definitions}
    post:
      tags: [rules]
      summary: Creates or replaces a rule group
      x-example: 'curl -d ''{name: uptime, rules: [{alert: Down, expr: up == 0, for: 5m}]}'' http://127.0.0.1:7480/config/v1/rules/shop'
      parameters: [{$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/ifMatch'}, {$ref: '#/components/parameters/ifNoneMatch'}]
      requestBody: {required: true, content: {application/yaml: {schema: {type: string}}}}
      responses: {'202': {description: Stored; ETag names the version.}, '400': {description: 'The group is invalid, over a limit, or belongs to a file.'}, '412': {description: The group has another version.}, '413': {description: It is larger than 1 MiB.}}
    delete:
      tags: [rules]
      summary: Deletes the rule groups of a namespace
      x-example: 'curl -X DELETE http://127.0.0.1:7480/config/v1/rules/billing'
      x-answer: 404
      responses: &rulesdeleted {'202': {description: Deleted.}, '400': {description: It is a file.}, '404': {description: There is none.}, '412': {description: A group has another version.}}
  /config/v1/rules/{namespace}/{group}:
    parameters:
      - {name: namespace, in: path, required: true, schema: {type: string}, example: shop}
      - {name: group, in: path, required: true, schema: {type: string}, example: uptime}
    get: {tags: [rules], summary: One rule group; ETag names its version, x-example: 'curl http://127.0.0.1:7480/config/v1/rules/shop/uptime', parameters: [{name: format, in: query, description: json returns JSON instead of YAML., schema: {type: string}}], responses: *definitions}
    delete: {tags: [rules], summary: Deletes a rule group, x-example: 'curl -X DELETE http://127.0.0.1:7480/config/v1/rules/shop/latency', x-answer: 404, parameters: [{$ref: '#/components/parameters/ifMatch'}], responses: *rulesdeleted}
  /api/v1/import/grafana:
    post:
      tags: [pages]
      summary: Imports a Grafana dashboard
      x-example: 'curl -d ''{"title": "Targets", "panels": [{"type": "timeseries", "targets": [{"expr": "up"}]}]}'' http://127.0.0.1:7480/api/v1/import/grafana'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {name: name, in: query, description: Replaces the title., schema: {type: string}}
        - {name: dry_run, in: query, description: Stores nothing., schema: {type: boolean}}
        - {name: overwrite, in: query, description: Replaces any dashboard of that name., schema: {type: boolean}}
      requestBody:
        required: true
        description: One dashboard in the classic schema or in v2, by itself or in a ConfigMap.
        content: {application/json: {schema: {type: object}}, application/yaml: {schema: {type: string}}}
      responses:
        '200': {description: 'name, action (created, updated, unchanged or replaced), renamed_from if a new title has renamed the dashboard, dry_run, the counts panels, kept, changed and left_out, and notes with kind, subject, title, section and reason.'}
        '400': {description: 'The file is no Grafana dashboard, exceeds a limit, or has no panel that Varve can show.'}
        '409': {description: 'The name belongs to another dashboard, or to one that was edited in Varve.'}
        '413': {description: It is larger than 8 MiB.}
  /api/v1/views: {get: {tags: [pages], summary: The saved views of the web UI, x-example: 'curl http://127.0.0.1:7480/api/v1/views', parameters: [{$ref: '#/components/parameters/tenant'}], responses: *object}}
  /api/v1/views/{name}:
    parameters: [{name: name, in: path, required: true, schema: {type: string}, example: shop}]
    get:
      tags: [pages]
      summary: One saved view; ETag names its version
      x-example: 'curl http://127.0.0.1:7480/api/v1/views/billing'
      x-answer: 404
      responses: {'200': {description: The view.}, '404': {description: There is none.}}
    put:
      tags: [pages]
      summary: Creates a view; with If-Match it replaces one, or renames it to the name in the body
      x-example: 'curl -X PUT -d ''{"panels": [{"title": "Up", "queries": ["up"]}]}'' http://127.0.0.1:7480/api/v1/views/shop'
      parameters: [{$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/ifMatch'}, {$ref: '#/components/parameters/ifNoneMatch'}]
      requestBody:
        required: true
        description: 'name, from, to, step, refresh, deployments, up to 40 variables with name, label, match, multiple, values, kind (label, query, list or text), title, options, regex, all, first, hidden, descending, preferred and names, and up to 300 panels with title, queries, show, drawing, unit, exemplars, week, layout (number or columns, with show table), link, section, collapsed, description, note, width (1 to 24), min_step, min_interval, interval_factor, min, max, soft_min, soft_max, legend, series (names, colour, mirror, hidden), columns (label, query or rest; name, hidden, mappings) and styles. Each query may have a style with name, unit, above, below, reduce, text, join, decimals, bar, min, max, colour, mirror, min_step, steps (from, level) and mappings (from, to, missing, value, text, level). A level is normal, warning or bad.'
        content: {application/json: {schema: {type: object}}}
      responses:
        '200': {description: 'The view as it is stored, with warnings for unknown units.'}
        '400': {description: 'The view is invalid, or the tenant has 200.'}
        '409': {description: The new name is taken.}
        '412': {description: 'The view has another version, or exists and If-Match is missing.'}
        '413': {description: It is larger than 512 KiB.}
    delete:
      tags: [pages]
      summary: Deletes a view
      x-example: 'curl -X DELETE http://127.0.0.1:7480/api/v1/views/billing'
      x-answer: 404
      parameters: [{$ref: '#/components/parameters/ifMatch'}]
      responses: {'200': {description: Deleted.}, '404': {description: There is none.}, '412': {description: The view has another version.}}
  /api/v1/alertmanagers: {get: {tags: [status], summary: The Alertmanagers that get alerts, x-example: 'curl http://127.0.0.1:7480/api/v1/alertmanagers', responses: *object}}
  /api/v1/deliveries: {get: {tags: [status], summary: 'The last delivery or error of each alert, receiver and external Alertmanager', x-example: 'curl http://127.0.0.1:7480/api/v1/deliveries', parameters: [{$ref: '#/components/parameters/tenant'}], responses: *object}}
  /api/v1/deliveries/test:
    post:
      tags: [status]
      summary: 'Sends a test notification to a receiver, and returns the result of each integration'
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/deliveries/test?receiver=on-call'''
      x-answer: 404
      parameters: [{name: receiver, in: query, required: true, schema: {type: string}, example: on-call}]
      responses:
        '200': {description: 'The receiver, with lastDelivery or error for each integration.'}
        '404': {description: 'The configuration has no such receiver, or the embedded Alertmanager is off.'}
  /api/v1/hosts/retire:
    post:
      tags: [rules]
      summary: 'Retires a host whose agent has stopped sending, which resolves its alerts'
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/hosts/retire?host=web1'''
      x-answer: 404
      parameters:
        - {name: host, in: query, required: true, schema: {type: string}, example: web1, description: 'The value of the label agent, host or instance, or a series selector.'}
        - {$ref: '#/components/parameters/tenant'}
      responses:
        '200': {description: 'The retired targets, each with its labels and whether it was silent.'}
        '400': {description: The parameter is missing or malformed.}
        '404': {description: No agent has sent such a target.}
  /api/v1/features: {get: {tags: [status], summary: What this server can do, x-example: 'curl http://127.0.0.1:7480/api/v1/features', responses: *object}}
  /alertmanager:
    get:
      tags: [alertmanager]
      summary: Redirects to the Alerts page
      x-example: 'curl http://127.0.0.1:7480/alertmanager'
      x-answer: 302
      responses: {'302': {description: Notifications link here.}}
  /alertmanager/:
    get:
      tags: [alertmanager]
      summary: Redirects to the Alerts page
      x-example: 'curl http://127.0.0.1:7480/alertmanager/'
      x-answer: 302
      responses: {'302': {description: Notifications link here.}}
  /alertmanager/api/v2/status:
    get:
      tags: [alertmanager]
      summary: Version and configuration of the embedded Alertmanager
      x-example: 'curl http://127.0.0.1:7480/alertmanager/api/v2/status'
      x-answer: 404
      responses: &embedded
        '200': {description: The same response as Alertmanager's. A change is on disk.}
        '400': {description: The request is wrong.}
        '404': {description: 'The embedded Alertmanager is off, or the silence is unknown.'}
        '422': {description: A field is missing or has the wrong type.}
        '500': {description: An alert is above a limit. The others are taken.}
        '503': {description: 'There is no leader, or a change is not stored yet.'}
  /alertmanager/api/v2/receivers:
    get:
      tags: [alertmanager]
      summary: Names of receivers
      x-example: 'curl http://127.0.0.1:7480/alertmanager/api/v2/receivers'
      x-answer: 404
      responses: *embedded
  /alertmanager/api/v2/alerts:
    get:
      tags: [alertmanager]
      summary: Firing alerts and what mutes them
      x-example: 'curl http://127.0.0.1:7480/alertmanager/api/v2/alerts'
      x-answer: 404
      responses: *embedded
    post:
      tags: [alertmanager]
      summary: Fire or resolve alerts
      x-example: 'curl -d ''[{"labels":{"alertname":"Test"}}]'' http://127.0.0.1:7480/alertmanager/api/v2/alerts'
      x-answer: 404
      responses: *embedded
      requestBody: {required: true, content: {application/json: {schema: {type: array, items: {type: object}}}}}
  /alertmanager/api/v2/alerts/groups:
    get:
      tags: [alertmanager]
      summary: Firing alerts by group and receiver
      x-example: 'curl http://127.0.0.1:7480/alertmanager/api/v2/alerts/groups'
      x-answer: 404
      responses: *embedded
  /alertmanager/api/v2/silences:
    get:
      tags: [alertmanager]
      summary: Silences
      x-example: 'curl http://127.0.0.1:7480/alertmanager/api/v2/silences'
      x-answer: 404
      responses: *embedded
    post:
      tags: [alertmanager]
      summary: Create or change a silence
      x-example: 'curl --data-binary @silence.json http://127.0.0.1:7480/alertmanager/api/v2/silences'
      x-answer: 404
      responses: *embedded
      requestBody: {required: true, content: {application/json: {schema: {type: object}}}}
  /alertmanager/api/v2/silence/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: string, format: uuid}}]
    get:
      tags: [alertmanager]
      summary: One silence
      x-example: 'curl http://127.0.0.1:7480/alertmanager/api/v2/silence/00000000-0000-4000-8000-000000000000'
      x-answer: 404
      responses: *embedded
    delete:
      tags: [alertmanager]
      summary: Expire a silence
      x-example: 'curl -X DELETE http://127.0.0.1:7480/alertmanager/api/v2/silence/00000000-0000-4000-8000-000000000000'
      x-answer: 404
      responses: *embedded
  /api/v1/openapi.yaml:
    get:
      tags: [status]
      summary: This file
      x-example: 'curl http://127.0.0.1:7480/api/v1/openapi.yaml'
      responses: {'200': {description: OpenAPI 3.0., content: {application/yaml: {schema: {type: string}, example: 'openapi: 3.0.3'}}}}
  /api/v1/status/buildinfo:
    get: &buildinfo {tags: [status], summary: Which program this is, x-example: 'curl http://127.0.0.1:7480/api/v1/status/buildinfo', responses: *object}
    post: *buildinfo
  /api/v1/status/runtimeinfo: {get: {tags: [status], summary: 'Since when it runs, with how much memory and how many cores', x-example: 'curl http://127.0.0.1:7480/api/v1/status/runtimeinfo', responses: *object}}
  /api/v1/status/flags: {get: {tags: [status], summary: Settings in force, x-example: 'curl http://127.0.0.1:7480/api/v1/status/flags', responses: *object}}
  /api/v1/status/config: {get: {tags: [status], summary: 'The configuration as a file, its passwords, tokens and keys hidden', x-example: 'curl http://127.0.0.1:7480/api/v1/status/config', responses: *object}}
  /api/v1/status/refused: {get: {tags: [status], summary: 'Refused samples of the last day by sender and reason, from all nodes', x-example: 'curl http://127.0.0.1:7480/api/v1/status/refused', responses: *object}}
  /api/v1/status/omitted: {get: {tags: [status], summary: Jobs and sections of the configuration that are left out, x-example: 'curl http://127.0.0.1:7480/api/v1/status/omitted', responses: *object}}
  /api/v1/status/ha: {get: {tags: [status], summary: 'HA pairs of senders with their elected replicas and uncertain times, and replica labels that are stored', x-example: 'curl http://127.0.0.1:7480/api/v1/status/ha', parameters: [{$ref: '#/components/parameters/tenant'}], responses: *object}}
  /api/v1/status/access: {get: {tags: [status], summary: 'The user, tenant and permissions of the caller', x-example: 'curl http://127.0.0.1:7480/api/v1/status/access', responses: *object}}
  /api/v1/status/memory: {get: {tags: [status], summary: 'What requests hold of the memory that they share, by what they do', description: 'The field node says how series, requests and caches divide the memory limit.', x-example: 'curl http://127.0.0.1:7480/api/v1/status/memory', responses: *object}}
  /api/v1/status/keyspaces: {get: {tags: [status], summary: 'Memory, hits, largest and hottest keys and slow commands of the Redis keyspaces', x-example: 'curl http://127.0.0.1:7480/api/v1/status/keyspaces', responses: *object}}
  /api/v1/status/cluster: {get: {tags: [status], summary: 'The leader of the cluster, and the state and lag of each node', x-example: 'curl http://127.0.0.1:7480/api/v1/status/cluster', responses: *object}}
  /api/v1/status/tsdb:
    get:
      tags: [status]
      summary: Which metrics and labels have the most series, and which came in the last hour
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/status/tsdb?limit=20'''
      parameters: [{$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/limit'}]
      responses: *object
  /api/v1/status/cardinality:
    get:
      tags: [status]
      summary: Bytes, series and samples of one day by metric, label and label pair, or the difference between two days
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/status/cardinality?date=2030-01-02&compare=2030-01-01'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/partial'}
        - {name: date, in: query, schema: {type: string, format: date}, description: A UTC day; today by default., example: '2030-01-02'}
        - {name: compare, in: query, schema: {type: string, format: date}, description: Ranks by the difference from this day., example: '2030-01-01'}
        - {name: 'match[]', in: query, schema: {type: array, items: {type: string}}, description: Series selectors; all series by default., example: [up]}
        - {name: label, in: query, schema: {type: string}, description: Lists only the pairs of this label., example: job}
        - {name: sort, in: query, schema: {type: string, enum: [bytes, series, samples]}, example: bytes}
        - {$ref: '#/components/parameters/timeout'}
        - {$ref: '#/components/parameters/limit'}
      responses: *object
  /api/v1/status/cardinality/days: {get: {tags: [status], summary: Disk space by day, x-example: 'curl http://127.0.0.1:7480/api/v1/status/cardinality/days', parameters: [{$ref: '#/components/parameters/tenant'}, {$ref: '#/components/parameters/partial'}], responses: *object}}
  /api/v1/status/usage:
    get:
      tags: [status]
      summary: Series, bytes and last reader of each metric, and a policy for the unread metrics
      x-example: 'curl http://127.0.0.1:7480/api/v1/status/usage'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {name: since, in: query, description: A metric is unread if nobody has read it for so long., schema: {type: string, default: 30d}}
        - {name: ignore, in: query, description: Selectors whose reads do not count., schema: {type: array, items: {type: string}}}
        - {name: accept_missed, in: query, description: Gives the policy although past reads may be missing., schema: {type: boolean}}
        - {name: limit, in: query, description: Rows of metrics. It does not shorten the policy., schema: {type: integer}}
        - {name: timeout, in: query, schema: {type: string}}
      responses: *object
  /api/v1/status/damage: {get: {tags: [status], summary: 'Damage that awaits repair, past repairs, and the progress of the scrubber', x-example: 'curl http://127.0.0.1:7480/api/v1/status/damage', responses: *object}}
  /api/v1/status/archive:
    get:
      tags: [status]
      summary: The days of the archive by state, and the lifecycle rules that fit the retention
      x-example: 'curl http://127.0.0.1:7480/api/v1/status/archive'
      parameters: [{name: audit, in: query, schema: {type: boolean}, description: List the bucket first.}]
      responses: *object
  /api/v1/status/backup: {get: {tags: [status], summary: 'The last good backup in backup.to, the next one, and errors', x-example: 'curl http://127.0.0.1:7480/api/v1/status/backup', responses: *object}}
  /api/v1/status/disk: {get: {tags: [status], summary: 'Size of the data folder, by purpose', x-example: 'curl http://127.0.0.1:7480/api/v1/status/disk', responses: *object}}
  /api/v1/status/overview: {get: {tags: [status], summary: 'Samples written per second and refused, and when the disk will be full', x-example: 'curl http://127.0.0.1:7480/api/v1/status/overview', parameters: [{name: only, in: query, schema: {type: string, enum: [writes, disk]}}], responses: *object}}
  /api/v1/status/health:
    get:
      tags: [status]
      summary: The findings of all nodes and shards, each with what to do
      x-example: 'curl http://127.0.0.1:7480/api/v1/status/health'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {name: timeout, in: query, description: A part that takes longer is unknown. At most 1m., schema: {type: string, default: 6s}}
        - {name: only, in: query, description: Report only explosions of series and a lack of memory for series. This reads no samples., schema: {type: string, enum: [series]}}
      responses: *object
  /api/v1/status/settings: {get: {tags: [status], summary: Each setting with its value and its default, x-example: 'curl http://127.0.0.1:7480/api/v1/status/settings', responses: *object}}
  /api/v1/status/forward: {get: {tags: [status], summary: 'Delay, queue, last error and gaps of each destination of remote_write', x-example: 'curl http://127.0.0.1:7480/api/v1/status/forward', responses: *object}}
  /api/v1/status/regions: {get: {tags: [status], summary: 'State and lag of the other regions, and of replicated keyspaces', x-example: 'curl http://127.0.0.1:7480/api/v1/status/regions', responses: *object}}
  /api/v1/status/retention: {get: {tags: [status], summary: 'Retention in force, data that waits to be dropped, and policies that do not fit', x-example: 'curl http://127.0.0.1:7480/api/v1/status/retention', responses: *object}}
  /api/v1/status/retention/edges: {get: {tags: [status], summary: 'The oldest times that a tenant keeps and may write', description: 'All numbers are milliseconds. byWidth has the policies (match, oldest) of samples under 0, and those of windows under their width. The first matching policy counts.', x-example: 'curl http://127.0.0.1:7480/api/v1/status/retention/edges', parameters: [{$ref: '#/components/parameters/tenant'}], responses: *object}}
  /api/v1/status/takeover: {get: {tags: [status], summary: 'Progress and losses of the takeover of Prometheus''s data by varve prometheus', description: 'unrepeated lists up to 1000 ranges (match, start, end) that the node has and Prometheus lacks, and unlisted counts further ones. Samples before expiredBefore are beyond the retention.', x-example: 'curl http://127.0.0.1:7480/api/v1/status/takeover', responses: *object}}
  /api/v1/status/tsdb/blocks: {get: {tags: [status], summary: Generations on disk, x-example: 'curl http://127.0.0.1:7480/api/v1/status/tsdb/blocks', responses: *object}}
  /api/v1/status/active_queries:
    get:
      tags: [status]
      summary: Queries that wait or run
      x-example: 'curl http://127.0.0.1:7480/api/v1/status/active_queries'
      parameters: [{$ref: '#/components/parameters/tenant'}]
      responses: *object
    delete:
      tags: [admin]
      summary: Ends a query
      x-example: 'curl -X DELETE ''http://127.0.0.1:7480/api/v1/status/active_queries?id=17'''
      x-answer: 404
      parameters: [{name: id, in: query, required: true, schema: {type: integer}, example: 17}]
      responses:
        '200': {description: It ends., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {ended: 17}}}}}
        '404': {description: It does not run.}
        '503': {$ref: '#/components/responses/Disabled'}
  /api/v1/status/query_ledger:
    get:
      tags: [status]
      summary: What queries cost, by text and by where they come from
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/status/query_ledger?sort=cpuSeconds&limit=10'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {name: sort, in: query, schema: {type: string, enum: [seconds, cpuSeconds, maxSeconds, count, errors, samples, bytes, series, lastSeen], default: seconds}}
        - {$ref: '#/components/parameters/limit'}
      responses: *object
  /api/v1/admin/tsdb/snapshot:
    post: &snapshot
      tags: [admin]
      summary: Copies the database into a folder below the data folder
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/tsdb/snapshot'
      parameters:
        - {name: stale, in: query, schema: {type: string}, description: How old the data may be if a node of a cluster cannot catch up., example: 1h}
        - {name: damaged, in: query, schema: {type: boolean}, description: Accepts a node of a cluster that has damaged data., example: true}
      responses:
        '200': {description: 'The name of the folder, with stale and warnings if the snapshot is incomplete.', content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {name: 20300102T030405Z-1f0e3dad99908345}}}}}
        '503': {description: 'The admin API is disabled; or the node of a cluster cannot catch up, or has damaged data.'}
    put: *snapshot
  /api/v1/admin/backup:
    post:
      tags: [admin]
      summary: Makes a backup into backup.to
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/backup'
      x-answer: 400
      parameters: &tolerance
        - {name: stale, in: query, schema: {type: string}, description: How old the data may be if a node of a cluster cannot catch up., example: 1h}
        - {name: damaged, in: query, schema: {type: boolean}, description: Accepts a node of a cluster that has damaged data., example: true}
      responses:
        '200': {description: 'The backup is complete. Its name and size, with warnings if data is missing from it.'}
        '400': {description: The server has no backup.to.}
        '503': {description: 'A backup is running; or the node stops, cannot catch up, or has damaged data.'}
  /api/v1/admin/backup/list:
    get:
      tags: [admin]
      summary: Lists the backups in backup.to, and marks those that cannot be restored
      x-example: 'curl http://127.0.0.1:7480/api/v1/admin/backup/list'
      x-answer: 400
      responses:
        '200': {description: 'The backups, the oldest first. The field broken says why one cannot be restored.'}
        '400': {description: The server has no backup.to.}
        '503': {description: The repository cannot be read.}
  /api/v1/admin/backup/snapshots:
    post:
      tags: [admin]
      summary: Lends a snapshot for five minutes, as varve backup needs it
      description: The body may name the objects that the repository holds, each by the first 16 digits of its SHA-256 on a line. The server does not verify their tables again.
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/backup/snapshots'
      parameters: *tolerance
      responses:
        '200': {description: 'The name and the path of the folder, with stale and warnings if the snapshot is incomplete.'}
        '503': {description: 'Four snapshots are lent; or the node cannot catch up, or has damaged data.'}
  /api/v1/admin/backup/snapshots/{name}:
    parameters: [{name: name, in: path, required: true, schema: {type: string}}]
    put:
      tags: [admin]
      summary: Keeps a lent snapshot for five more minutes
      x-example: 'curl -X PUT http://127.0.0.1:7480/api/v1/admin/backup/snapshots/lent-20300102T030405Z-1f0e3dad99908345'
      x-answer: 404
      responses: &loan {'204': {description: Done.}, '404': {description: No such snapshot is lent.}}
    delete:
      tags: [admin]
      summary: Removes a lent snapshot
      x-example: 'curl -X DELETE http://127.0.0.1:7480/api/v1/admin/backup/snapshots/lent-20300102T030405Z-1f0e3dad99908345'
      x-answer: 404
      responses: *loan
  /api/v1/admin/tsdb/flush:
    post: &flush {tags: [admin], summary: Writes all samples in memory into partitions, x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/tsdb/flush', responses: {'204': {description: Done.}, '503': {$ref: '#/components/responses/Disabled'}}}
    put: *flush
  /api/v1/admin/tsdb/seal:
    post: &seal
      tags: [admin]
      summary: Rewrites every partition into one sealed generation
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/tsdb/seal'
      responses:
        '200': {description: What each partition held and uses now., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {partitions: [{tenant: 0, minTime: 1893369600000, maxTime: 1893456000000, inputs: 2, numSeries: 700, numSamples: 4032000}]}}}}}
        '503': {$ref: '#/components/responses/Disabled'}
    put: *seal
  /api/v1/admin/tsdb/downsample:
    post: &downsample
      tags: [admin]
      summary: Makes the windows that are missing of partitions that are over
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/tsdb/downsample'
      responses:
        '200': {description: What was made of each partition., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {partitions: [{tenant: 0, minTime: 1893369600000, maxTime: 1893456000000, widths: [5m, 1h], numSeries: 700, numSamples: 4032000, numWindows: 218400}]}}}}}
        '503': {$ref: '#/components/responses/Disabled'}
    put: *downsample
  /api/v1/admin/tsdb/delete_series:
    post: &delete
      tags: [admin]
      summary: Deletes the samples and exemplars of series
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/tsdb/delete_series?match[]=secrets_total'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/labelFilter'}
        - {$ref: '#/components/parameters/filters'}
        - {$ref: '#/components/parameters/match'}
        - {$ref: '#/components/parameters/start'}
        - {$ref: '#/components/parameters/end'}
      responses: {'204': {description: No read finds them any more.}, '202': {description: 'A shard is away, and deletes its samples when it is back. The warnings say which.'}, '409': {description: Archived days in the range have selected series.}, default: {$ref: '#/components/responses/Error'}}
    put: *delete
  /api/v1/admin/tsdb/clean_tombstones:
    post: &clean {tags: [admin], summary: 'Nothing: deletions leave nothing to clean', x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/tsdb/clean_tombstones', responses: {'204': {description: Done.}, '503': {$ref: '#/components/responses/Disabled'}}}
    put: *clean
  /api/v1/admin/cluster/nodes/{name}:
    delete:
      tags: [admin]
      summary: Removes a node that does not come back from the cluster
      x-example: 'curl -X DELETE http://127.0.0.1:7480/api/v1/admin/cluster/nodes/n3'
      x-answer: 404
      parameters:
        - {name: keep_voters, in: query, description: 'Lets an even number of voters stay. Of three nodes, each write is then still on two disks, but both nodes have to be up.', schema: {type: boolean, default: false}}
        - {name: force, in: query, description: Also removes a node that has the last copy of a keyspace., schema: {type: boolean, default: false}}
      responses:
        '204': {description: It is no member any more.}
        '400': {description: A parameter is neither true nor false.}
        '404': {description: 'The cluster has no such node, or this one is alone.'}
        '409': {description: 'Some node reaches the node, or it has the last copy of a keyspace.'}
        '503': {$ref: '#/components/responses/Disabled'}
    parameters: [{name: name, in: path, required: true, schema: {type: string}, example: n3}]
  /api/v1/admin/scrub:
    post:
      tags: [admin]
      summary: Starts a check of all data of this node for damage
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/scrub'
      x-answer: 202
      responses:
        '202': {description: 'The check has begun. The data is that of /api/v1/status/damage.', content: {application/json: {schema: {$ref: '#/components/schemas/Success'}}}}
  /api/v1/admin/cluster/compare:
    post:
      tags: [admin]
      summary: Compares the samples and keys that the nodes of a cluster have
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/cluster/compare'
      x-answer: 404
      responses:
        '200': {description: 'How many partitions were compared, and of which nodes have different samples.', content: {application/json: {schema: {$ref: '#/components/schemas/Success'}}}}
        '404': {description: This node is alone.}
        '503': {description: No majority of the nodes can be reached.}
  /api/v1/admin/cluster/grow:
    post:
      tags: [admin]
      summary: Forms new shards of the spares, and gives them their share of the series
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/cluster/grow?dry_run=true'''
      x-answer: 404
      parameters:
        - &history {name: history, in: query, description: Which old samples move to new shards., schema: {type: string, enum: [auto, all, none], default: auto}}
        - &replicas {name: replicas, in: query, description: Nodes of each new shard., schema: {type: integer, enum: [1, 3, 5], default: 3}}
        - {name: spares, in: query, description: 'The spares that may be taken, separated by commas; all by default.', schema: {type: string}}
        - &dryRun {name: dry_run, in: query, description: Returns the plan and changes nothing., schema: {type: boolean, default: false}}
      responses: &shardCommand
        '200': {description: 'The plan. /api/v1/status/cluster shows how far it is.', content: {application/json: {schema: {$ref: '#/components/schemas/Success'}}}}
        '400': {description: A parameter is wrong.}
        '404': {description: This node is alone.}
        '409': {description: 'The cluster refuses the command, and nothing has changed. The error has the reason.'}
        '503': {description: 'The admin API is disabled, or shard 1 has no leader.'}
  /api/v1/admin/cluster/drain:
    post:
      tags: [admin]
      summary: Replaces a node by a spare, or gives all data of a shard to the others and ends it
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/cluster/drain?shard=3&dry_run=true'''
      x-answer: 404
      parameters:
        - {name: shard, in: query, description: 'Either this or node. Shard 1 gives away its samples and split keys, and stays.', schema: {type: integer, minimum: 1}, example: 3}
        - {name: node, in: query, description: The name of the node to replace., schema: {type: string}}
        - {name: spares, in: query, description: 'The spares that may replace the node, separated by commas; by default all.', schema: {type: string}}
        - {name: lose_data, in: query, description: 'Ends a shard that no node reaches, and gives up its samples and keys. Stop its nodes first.', schema: {type: boolean, default: false}}
        - *dryRun
      responses: *shardCommand
  /api/v1/admin/cluster/cancel:
    post:
      tags: [admin]
      summary: Cancels the drains and the moves of history that are under way
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/cluster/cancel?dry_run=true'''
      x-answer: 404
      parameters:
        - {name: shard, in: query, description: 'Cancels only what this shard gives away. Shard 1 gets a share again, also after its drain.', schema: {type: integer, minimum: 1}, example: 3}
        - *dryRun
      responses: *shardCommand
  /api/v1/admin/cluster/layout:
    get:
      tags: [admin]
      summary: Lists how the series of tenants lie on the shards
      x-example: 'curl http://127.0.0.1:7480/api/v1/admin/cluster/layout'
      x-answer: 404
      parameters:
        - {name: tenant, in: query, description: 'Lists only this tenant, which need not exist.', schema: {type: string}}
      responses: *shardCommand
    post:
      tags: [admin]
      summary: Chooses the layout of a tenant, or of all new tenants
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/cluster/layout?tenant=shop&layout=whole&dry_run=true'''
      x-answer: 404
      parameters:
        - {name: tenant, in: query, description: Either this or new_tenants., schema: {type: string}, example: shop}
        - {name: new_tenants, in: query, description: Chooses for all tenants that do not exist yet., schema: {type: boolean, default: false}}
        - {name: layout, in: query, required: true, description: 'A whole tenant lies on one shard, and a split one on all.', schema: {type: string, enum: [whole, split]}, example: whole}
        - {name: by, in: query, description: 'The labels that choose the shard in a split tenant, separated by commas; by default all.', schema: {type: string}}
        - *dryRun
      responses: *shardCommand
  /api/v1/admin/cluster/place:
    post:
      tags: [admin]
      summary: Moves a document database to a shard
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/cluster/place?database=shop&shard=2'''
      x-answer: 409
      parameters:
        - {name: database, in: query, required: true, schema: {type: string}, example: shop}
        - {name: shard, in: query, required: true, schema: {type: integer, minimum: 1}, example: 2}
      responses: *shardCommand
  /api/v1/admin/cluster/quarantine:
    post:
      tags: [admin]
      summary: Lists, keeps or deletes the keys that a shard has in quarantine
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/cluster/quarantine?shard=2'''
      x-answer: 409
      parameters:
        - {name: shard, in: query, required: true, schema: {type: integer, minimum: 1}, example: 2}
        - {name: name, in: query, description: 'A name of the list, or all.', schema: {type: string}}
        - {name: keys, in: query, schema: {type: string, enum: [keep, delete]}}
        - {name: lose_data, in: query, description: Lets keep remove the keys that belong to another shard by now., schema: {type: boolean}}
      responses: *shardCommand
  /api/v1/admin/cluster/accept_loss:
    post:
      tags: [admin]
      summary: Ends the finding and the warnings about lost keys or documents
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/cluster/accept_loss?name=all'''
      parameters:
        - {name: name, in: query, required: true, description: 'A name of the finding, or all.', schema: {type: string}, example: all}
      responses: *shardCommand
  /api/v1/admin/cluster/pause:
    post:
      tags: [admin]
      summary: Stops the moves of history and keys, and starts no replacement of a node
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/cluster/pause'
      x-answer: 404
      responses: *shardCommand
  /api/v1/admin/cluster/resume:
    post:
      tags: [admin]
      summary: Lets moves and replacements go on
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/cluster/resume'
      x-answer: 404
      responses: *shardCommand
  /api/v1/admin/cluster/restore:
    post:
      tags: [admin]
      summary: Has spares download shards from a backup in backup.to
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/cluster/restore?shard=2&dry_run=true'''
      x-answer: 404
      parameters:
        - {name: shard, in: query, description: A lost shard whose nodes are stopped; by default all that a restored cluster lacks., schema: {type: integer, minimum: 2}, example: 2}
        - {name: backup, in: query, description: 'Its name; by default that from which shard 1 was restored, or else the newest.', schema: {type: string}}
        - {name: replicas, in: query, description: Nodes of each shard; by default as many as it had., schema: {type: integer, enum: [1, 3, 5]}}
        - *dryRun
      responses: *shardCommand
  /api/v1/admin/cluster/plan:
    get:
      tags: [admin]
      summary: Estimates load, bytes to move, time and monthly cost of a cluster of another size
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/admin/cluster/plan?nodes=30&price=500'''
      x-answer: 404
      parameters:
        - {name: nodes, in: query, description: All nodes and spares by default., schema: {type: integer, minimum: 1, maximum: 1000}, example: 30}
        - {name: price, in: query, description: What a node costs a month., schema: {type: number, minimum: 0}, example: 500}
        - *history
        - *replicas
      responses: *shardCommand
  /api/v1/admin/cluster/settings:
    get:
      tags: [admin]
      summary: What all nodes of a cluster keep, and which settings of this one say otherwise
      x-example: 'curl http://127.0.0.1:7480/api/v1/admin/cluster/settings'
      responses: *object
    post:
      tags: [admin]
      summary: Makes this node's settings of what is kept those of its cluster
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/cluster/settings'
      x-answer: 404
      responses:
        '204': {description: All nodes obey them.}
        '400': {description: They have another storage.partition-width.}
        '404': {description: This node is alone.}
        '503': {$ref: '#/components/responses/Disabled'}
  /api/v1/gaps:
    get:
      tags: [status]
      summary: The ranges of time in which samples may be missing
      x-example: 'curl http://127.0.0.1:7480/api/v1/gaps'
      parameters: [{$ref: '#/components/parameters/tenant'}]
      responses:
        '200': {description: 'The newest gap comes first. Min and max are Unix milliseconds; a range without a start or an end has -9007199254740991 or 9007199254740991.', content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {gaps: [{id: 5f1c09aa41d7, tenant: anonymous, cause: cut, source: us, state: away, opened: '2026-01-01T10:03:15Z', min: 1767261720000, max: 9007199254740991, matchers: '{region!~"eu"}', text: region us does not respond, advice: Check the link.}]}}}}}
  /api/v1/import/fit:
    get:
      tags: [write]
      summary: The times that retention.size has dropped, or is going to drop
      description: >-
        limit is retention.size, or empty. droppedBefore and dueBefore are Unix milliseconds, and -9007199254740991 means none.
        grace says that the drop waits for retention.grace. dueBefore is final once compacting is 0, unless unknown gives a reason.
      x-example: "curl 'http://127.0.0.1:7480/api/v1/import/fit?due=true'"
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {name: due, in: query, schema: {type: boolean}, description: 'Measures the partitions of all shards. Without it, only limit and droppedBefore are set.'}
        - {name: space, in: query, schema: {type: string, enum: [show, free]}, description: 'Returns allowedBytes instead, which an import may still write to the fullest disk, up to 1 GiB. At 0, obstacle says why, and free makes the nodes compact and upload old days. working is set until they are done.'}
      responses: *object
  /api/v1/gaps/import:
    post:
      tags: [write]
      summary: Lists the times that an import has yet to send as a gap
      x-example: "curl -X POST 'http://127.0.0.1:7480/api/v1/gaps/import?id=old-1&state=done&min=0&max=1767261720000'"
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {name: id, in: query, required: true, schema: {type: string}, description: 'SOURCE-RUN. A run that is done also ends the gaps of other runs of its source. A RUN that begins with correction also holds alerts, as varve correct needs.'}
        - {name: state, in: query, required: true, schema: {type: string, enum: [running, failed, done]}, description: A running import that is silent for two minutes has failed.}
        - {name: min, in: query, required: true, schema: {type: integer}, description: 'The first Unix millisecond that is left, or with done the first of the whole import.'}
        - {name: max, in: query, required: true, schema: {type: integer}, description: The last such millisecond.}
        - {name: match, in: query, schema: {type: string}, description: A selector that all imported series match. The gap keeps its values and lists of values.}
        - {name: reads, in: query, schema: {type: string}, description: A label by which recording rules select series. It may be repeated.}
      requestBody:
        description: What the import has seen so far. The gap of a running import covers nothing else. At most 512 KiB.
        content:
          application/json:
            schema:
              type: object
              properties:
                min: {type: integer, description: The first Unix millisecond.}
                max: {type: integer, description: The last Unix millisecond.}
                names: {type: array, items: {type: string}, description: The metrics. Without names the gap covers all metrics.}
                content: {type: string, maxLength: 32, description: A hash of the start of a file. A run that is done also ends the gaps of stopped runs with this hash.}
      responses:
        '200': {description: 'The gap is stored or has ended. relabels says that the server may change a label of reads, and regions that other regions get the samples.'}
        '400': {description: A parameter is missing or wrong.}
        '403': {description: The tenant is new and exceeds tenants.max.}
        '409': {description: The tenant has 100 running imports.}
  /api/v1/admin/gaps/{id}:
    parameters: &gapID [{name: id, in: path, required: true, schema: {type: string}, example: 5f1c09aa41d7}]
    delete:
      tags: [admin]
      summary: Forgets a lost gap, or makes an accepted one pending again
      x-example: 'curl -X DELETE http://127.0.0.1:7480/api/v1/admin/gaps/5f1c09aa41d7'
      x-answer: 404
      parameters: [{$ref: '#/components/parameters/tenant'}]
      responses: &gapDecided
        '200': {description: The gap as it was before.}
        '403': {description: 'The gap concerns all tenants, and the caller is not the default tenant.'}
        '404': {description: The tenant has no such gap.}
        '409': {description: The state or the cause of the gap does not allow it.}
  /api/v1/admin/gaps/{id}/accept:
    parameters: *gapID
    post:
      tags: [admin]
      summary: Treats a pending gap as lost while it lasts
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/admin/gaps/5f1c09aa41d7/accept'
      x-answer: 404
      parameters: [{$ref: '#/components/parameters/tenant'}]
      responses: *gapDecided
  /api/v1/admin/deletions:
    get:
      tags: [admin]
      summary: Deletions, with what they removed
      x-example: 'curl http://127.0.0.1:7480/api/v1/admin/deletions'
      parameters: [{$ref: '#/components/parameters/tenant'}]
      responses: *object
  /api/v1/admin/deletions/preview:
    get: &deletionPreview
      tags: [admin]
      summary: Series, samples and bytes that a deletion would remove
      x-example: 'curl ''http://127.0.0.1:7480/api/v1/admin/deletions/preview?match[]=secrets_total'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/match'}
        - {$ref: '#/components/parameters/start'}
        - {$ref: '#/components/parameters/end'}
        - {$ref: '#/components/parameters/timeout'}
        - {$ref: '#/components/parameters/partial'}
        - {name: count, in: query, schema: {type: string, enum: [all, local]}, description: 'With local, the counts leave out the archive.'}
      responses: *object
    post: *deletionPreview
  /api/v1/admin/archive/attach:
    post:
      tags: [admin]
      summary: Adds the days that the bucket has and the catalog lacks
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/archive/attach?dry_run=true'''
      x-answer: 400
      parameters:
        - {name: store, in: query, schema: {type: string}, description: Take only the days of this store.}
        - {name: dry_run, in: query, schema: {type: boolean}}
      responses:
        '200': {description: 'The days that are added, removed and skipped.'}
        '400': {description: 'A parameter is wrong, or the server has no archive.'}
        '409': {description: 'Several stores have different pieces of a day, or there are too many tenants.'}
        default: {$ref: '#/components/responses/Error'}
  /api/v1/admin/archive/forget:
    post:
      tags: [admin]
      summary: Takes whole archived days out of the catalog, and stores a lost gap
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/archive/forget?start=2026-03-01T00:00:00Z&end=2026-03-02T00:00:00Z&dry_run=true'''
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {name: start, in: query, required: true, schema: {type: string}, example: '2026-03-01T00:00:00Z'}
        - {name: end, in: query, required: true, schema: {type: string}, example: '2026-03-02T00:00:00Z'}
        - {name: dry_run, in: query, schema: {type: boolean}}
      responses: *object
  /api/v1/admin/archive/delete:
    post:
      tags: [admin]
      summary: Takes one step of a deletion that includes archived days
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/archive/delete?match[]=secrets_total'''
      x-answer: 400
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {$ref: '#/components/parameters/match'}
        - {$ref: '#/components/parameters/start'}
        - {$ref: '#/components/parameters/end'}
        - {name: resume, in: query, schema: {type: integer}, description: 'From the last response. Without it, the step deletes from the disks.'}
      responses:
        '200': {description: The step is done. The deletion is complete once a response has no resume.}
        '400': {description: 'A parameter is wrong, or the server has no archive.'}
        default: {$ref: '#/components/responses/Error'}
  /api/v1/admin/regions/copy:
    get:
      tags: [admin]
      summary: The tenant's copies from other regions, of gaps and of history
      x-example: 'curl http://127.0.0.1:7480/api/v1/admin/regions/copy'
      x-answer: 400
      responses:
        '200': {description: The open or last copy of each kind and peer. Progress goes from 0 to 1., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {copies: [{peer: us, tenant: anonymous, history: true, cause: varve region copy, state: copying, progress: 0.4, samples: 518400, refused: 0, began: '2030-01-02T03:04:05Z'}]}}}}}
        '400': {description: The node belongs to no region.}
    post:
      tags: [admin]
      summary: Begins to copy the tenant's history from another region
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/regions/copy?from=us&start=2026-01-01T00:00:00Z'''
      x-answer: 400
      parameters:
        - {name: from, in: query, required: true, schema: {type: string}, example: us}
        - {name: start, in: query, required: true, schema: {type: string}, description: Unix seconds or RFC 3339., example: '2026-01-01T00:00:00Z'}
        - {name: end, in: query, schema: {type: string}, description: 'Likewise. The default is the present, and with a label the first contact.'}
        - {name: label, in: query, schema: {type: string}, description: 'name=value, added to the series that lack it.'}
        - {name: force, in: query, schema: {type: boolean}, description: 'Merges series that both regions have, and copies what was deleted while the peer did not share the tenant.'}
      responses:
        '200': {description: The copy is stored. The response lists the copies.}
        '400': {description: 'The region is no peer, it does not share the tenant, another copy is under way, or the label would double history.'}
    delete:
      tags: [admin]
      summary: Ends the tenant's copy of history, or else gives up its open gap
      x-example: 'curl -X DELETE ''http://127.0.0.1:7480/api/v1/admin/regions/copy?from=us'''
      x-answer: 400
      parameters:
        - {name: from, in: query, required: true, schema: {type: string}, example: us}
      responses:
        '200': {description: The copy has ended. The response lists the copies.}
        '400': {description: No copy is under way.}
  /api/v1/status/writable:
    post:
      tags: [status]
      summary: Whether some series would be stored as they are
      description: Writes nothing. refusal names a full disk, or a series that write_relabel_configs change. quotas has each limit of series (max), the series of this shard (have), and the given series that it lacks (new).
      x-example: 'curl -X POST http://127.0.0.1:7480/api/v1/status/writable'
      parameters:
        - {$ref: '#/components/parameters/tenant'}
        - {name: 'series[]', in: query, description: 'The labels of a series as a JSON object. It may be repeated, also in a form.', schema: {type: string}}
      responses: *object
  /api/v1/admin/retention/dry_run:
    post:
      tags: [admin]
      summary: What retention would remove now, by policy
      description: The body may have other retention policies, a list as the configuration file has it, or a JSON object of all retention settings; else those in force count. Samples are counted, bytes are estimated by them.
      x-example: 'curl -X POST -d ''[{match: "up", keep: 7d}]'' http://127.0.0.1:7480/api/v1/admin/retention/dry_run'
      requestBody: {content: {application/yaml: {schema: {type: string}, example: '[{match: "up", keep: 7d}]'}}}
      responses:
        '200': {description: 'What goes for each policy, the last of which is retention.time, and for retention.size.', content: {application/json: {schema: {$ref: '#/components/schemas/Success'}, example: {status: success, data: {asOf: '2030-01-02T03:04:05Z', policies: [{match: [up], resolution: any, keep: 1w, partitions: 3, series: 90, samples: 518400, bytesEstimated: 204800}, {resolution: any, keep: 90d, partitions: 0, series: 0, samples: 0, bytesEstimated: 0}], size: {limit: 0, partitions: 0, bytes: 0}}}}}}
        '400': {description: The policies are refused.}
  /kv/v1/{keyspace}/{key}:
    x-route: /kv/v1/*
    parameters:
      - {name: keyspace, in: path, required: true, schema: {type: string, pattern: '^[a-zA-Z0-9._-]{1,128}$'}, example: kitchen}
      - {name: key, in: path, required: true, schema: {type: string}, description: The rest of the path; it may hold slashes., example: menu/today}
    get:
      tags: [keyspaces]
      summary: A value
      x-example: 'curl http://127.0.0.1:7480/kv/v1/kitchen/menu/today'
      x-answer: 404
      parameters:
        - {$ref: '#/components/parameters/ifNoneMatch'}
        - {name: Range, in: header, schema: {type: string}, description: 'One range of bytes, in declared keyspaces.', example: bytes=0-99}
        - {name: If-Range, in: header, schema: {type: string}, description: The range counts only if the value has this ETag.}
        - {$ref: '#/components/parameters/r'}
        - {$ref: '#/components/parameters/readHome'}
        - {name: versions, in: query, schema: {type: string, enum: [all]}, description: 'With regions or copies: all concurrent values and the vector clock, as JSON.'}
      responses:
        '206': {description: The range; Content-Range says which., content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        '416': {description: The value has no byte of the range.}
        '200': {description: The value; ETag names its version., content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        '304': {description: The client has it.}
        '404': {description: There is none.}
    put:
      tags: [keyspaces]
      summary: Stores a value
      description: A declared keyspace streams a body above 1 MiB, up to its value_max, and keeps the Content-Type. Other keyspaces drop it, and say so in the header Varve-Warning.
      x-example: 'curl -X PUT -d soup ''http://127.0.0.1:7480/kv/v1/kitchen/special?ttl=8h'''
      parameters:
        - {$ref: '#/components/parameters/ifMatch'}
        - {$ref: '#/components/parameters/ifNoneMatch'}
        - {name: ttl, in: query, schema: {type: string}, description: 'After that time it is gone; never overrides the policy.', example: 8h}
        - {$ref: '#/components/parameters/w'}
      requestBody: {required: true, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses: {'201': {description: The key is new.}, '204': {description: The value was replaced.}, '412': {description: A condition failed.}, '413': {description: It is too large.}}
    delete:
      tags: [keyspaces]
      summary: Removes a value
      x-example: 'curl -X DELETE http://127.0.0.1:7480/kv/v1/kitchen/menu/today'
      parameters: [{$ref: '#/components/parameters/ifMatch'}, {$ref: '#/components/parameters/w'}]
      responses: {'204': {description: It is not there any more.}, '412': {description: A condition failed.}}
  /kv/v1/{keyspace}:
    x-route: /kv/v1/*
    parameters: [{name: keyspace, in: path, required: true, schema: {type: string}, example: kitchen}]
    get:
      tags: [keyspaces]
      summary: A page of rows, in the order of their keys
      x-example: 'curl ''http://127.0.0.1:7480/kv/v1/kitchen?prefix=menu/&limit=10'''
      parameters:
        - {name: prefix, in: query, schema: {type: string}}
        - {name: after, in: query, schema: {type: string}, description: 'Only keys above it: a key, or the next of the page before.'}
        - {name: limit, in: query, schema: {type: integer, default: 100}}
        - {name: values, in: query, schema: {type: boolean, default: true}}
        - {name: collections, in: query, schema: {type: boolean, default: false}, description: 'With regions or copies, also lists hashes, sets and sorted sets.'}
        - {$ref: '#/components/parameters/r'}
        - {$ref: '#/components/parameters/readHome'}
      responses: {'200': {description: Rows; next is the after of the next page., content: {application/json: {schema: {type: object}, example: {rows: [{key: a, value: '1', etag: '"5d"'}], next: a}}}}}
    post:
      tags: [keyspaces]
      summary: An atomic batch of puts, deletes and checks
      x-example: 'curl -d ''{"operations":[{"op":"put","key":"a","value":"1"},{"op":"delete","key":"b"}]}'' http://127.0.0.1:7480/kv/v1/kitchen'
      parameters: [{$ref: '#/components/parameters/w'}]
      requestBody: {required: true, content: {application/json: {schema: {type: object}, example: {operations: [{op: put, key: a, value: '1'}, {op: delete, key: b}]}}}}
      responses: {'200': {description: A result an operation., content: {application/json: {schema: {type: object}, example: {results: [{etag: '"5d"'}, {existed: true}]}}}}, '412': {description: A condition failed; nothing was written.}}
  /kv/spaces:
    get:
      tags: [keyspaces]
      summary: The keyspaces that are declared or have keys on disk
      x-example: 'curl http://127.0.0.1:7480/kv/spaces'
      parameters: [{name: after, in: query, schema: {type: string}, description: The next of the page before.}, {name: sizes, in: query, schema: {type: boolean}, description: 'Adds keys, bytes and accuracy (exact, estimated or at least) for engine disk on shard 1.'}]
      responses: {'200': {description: A page of keyspaces., content: {application/json: {schema: {type: object}, example: {spaces: [{name: config, declared: true, policy: {engine: disk, durability: always}}]}}}}}
  /kv/repair/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      tags: [keyspaces]
      summary: Shows the copies of a keyspace, with their hints and comparisons
      x-example: 'curl http://127.0.0.1:7480/kv/repair/users'
      x-answer: 404
      responses:
        '200': {description: How each copy stands., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}}}}
        '404': {description: The keyspace has neither copies nor regions.}
    post:
      tags: [keyspaces]
      summary: Starts to compare and repair the copies of a keyspace
      x-example: 'curl -X POST http://127.0.0.1:7480/kv/repair/users'
      x-answer: 404
      responses:
        '200': {description: The same. The repair has ended when repairing is false., content: {application/json: {schema: {$ref: '#/components/schemas/Success'}}}}
        '404': {description: The keyspace has neither copies nor regions.}
    delete:
      tags: [keyspaces]
      summary: Drops the copies of this name that no policy names
      x-example: 'curl -X DELETE http://127.0.0.1:7480/kv/repair/users'
      x-answer: 404
      responses:
        '204': {description: The nodes drop them.}
        '404': {description: No node that responds has such a copy.}
        '409': {description: The policy is damaged.}
  /kv/spaces/{name}:
    parameters: [{name: name, in: path, required: true, schema: {type: string}, example: config}]
    get:
      tags: [keyspaces]
      summary: The policy of a keyspace
      x-example: 'curl http://127.0.0.1:7480/kv/spaces/config'
      parameters: [{name: sizes, in: query, schema: {type: boolean}, description: 'Adds keys, bytes and accuracy (exact, estimated or at least) for engine disk on shard 1.'}]
      responses: {'200': {description: The policy with its defaults.}}
    put:
      tags: [keyspaces]
      summary: Declares what a keyspace is
      x-example: 'curl -X PUT -d ''{"watch":true}'' http://127.0.0.1:7480/kv/spaces/config'
      parameters: [{$ref: '#/components/parameters/force'}]
      requestBody: {description: docs/keys/KEYS.md lists the fields., content: {application/json: {schema: {type: object}, example: {engine: memory, max_memory: 256MiB, overflow: disk}}}}
      responses: {'200': {description: The policy was replaced.}, '201': {description: The keyspace had none.}, '400': {description: The fields cannot work together.}, '409': {description: The engine cannot change.}}
    delete:
      tags: [keyspaces]
      summary: Deletes a keyspace with its keys
      x-example: 'curl -X DELETE http://127.0.0.1:7480/kv/spaces/scratch'
      parameters: [{$ref: '#/components/parameters/force'}]
      responses: {'204': {description: It is gone.}}
  /kv/txn:
    post:
      tags: [keyspaces]
      summary: Reads, checks and writes in several keyspaces as one step
      x-example: 'curl -d ''{"operations":[{"op":"scan","space":"kitchen","prefix":"menu/"},{"op":"put","space":"orders","key":"1","value":"soup"}]}'' http://127.0.0.1:7480/kv/txn'
      parameters: [{$ref: '#/components/parameters/w'}, {$ref: '#/components/parameters/r'}, {$ref: '#/components/parameters/readHome'}]
      requestBody: {required: true, content: {application/json: {schema: {type: object}, example: {operations: [{op: check, space: kitchen, prefix: menu/, if_match: '"p5d"'}, {op: put, space: orders, key: '1', value: soup}]}}}}
      responses: {'200': {description: 'A result for each operation. With "commit_wait": true in the body, also the time of the commit.'}, '412': {description: A condition failed; nothing was written.}, '413': {description: It reads or writes too much.}}
  /kv/commands/{name}:
    parameters: [{name: name, in: path, required: true, schema: {type: string}, example: carts}]
    post:
      tags: [keyspaces]
      summary: 'Runs a Redis command, or a list of them as one step, on a keyspace with regions or copies'
      x-example: 'curl -d ''["INCRBY","k",1]'' http://127.0.0.1:7480/kv/commands/carts'
      x-answer: 400
      parameters:
        - {name: w, in: query, schema: {type: integer}, description: The sites that a write waits for.}
        - {name: r, in: query, schema: {type: integer}, description: The sites that a read asks.}
        - {name: read, in: query, schema: {type: string, enum: [home]}, description: Has the home serve a read.}
      requestBody: {required: true, content: {application/json: {schema: {type: array, items: {}}, example: [[SADD, k, soup], [SET, raw, {base64: /w==}]]}}}
      responses: {'200': {description: 'The result, or for a list the results. Bytes that are not UTF-8 come as {"base64":"..."}.'}, '400': {description: 'A command is refused, or the only one has failed. Nothing was written.'}, '413': {description: It reads or writes too much.}, '421': {description: This region does not hold a key.}, '503': {description: The home or a quorum is out of reach.}}
  /kv/watch/{name}:
    parameters: [{name: name, in: path, required: true, schema: {type: string}, example: kitchen}]
    get:
      tags: [keyspaces]
      summary: The changes of a keyspace as server-sent events
      x-example: 'curl ''http://127.0.0.1:7480/kv/watch/kitchen?prefix=menu/'''
      x-answer: 409
      parameters:
        - {name: prefix, in: query, schema: {type: string}}
        - {name: after, in: query, schema: {type: string}, description: 'A position, or oldest; the present if absent.'}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: Takes the place of after.}
      responses: {'200': {description: Events., content: {text/event-stream: {schema: {type: string}}}}, '409': {description: The keyspace's policy has no watch.}, '410': {description: The changes after the position are not kept.}}
  /api/v1/admin/regions/promote:
    post:
      tags: [keyspaces]
      summary: 'Makes this region the home of a keyspace, or of one of its rules'
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/regions/promote?keyspace=flags'''
      x-answer: 404
      parameters:
        - {name: keyspace, in: query, required: true, schema: {type: string}, example: flags}
        - {name: prefix, in: query, schema: {type: string}, description: The prefix of a rule. Without it the keys of no rule are meant.}
        - {name: force, in: query, schema: {type: boolean}, description: Does not ask the present home.}
      responses:
        '200': {description: This region writes as the home., content: {application/json: {schema: {type: object}, example: {status: success, data: {keyspace: flags, rule: '', home: us}}}}}
        '404': {description: No keyspace with regions has that name.}
        '409': {description: The keys have no home or lie elsewhere.}
        '503': {description: The present home is out of reach or its last writes have yet to arrive.}
  /api/v1/admin/regions/overrule:
    post:
      tags: [admin]
      summary: Lets the samples of a removed region go to the regions that share a tenant at present
      x-example: 'curl -X POST ''http://127.0.0.1:7480/api/v1/admin/regions/overrule?region=ap'''
      x-answer: 400
      parameters:
        - {name: region, in: query, required: true, schema: {type: string}, example: ap}
        - {name: tenant, in: query, schema: {type: string, default: default}, description: The tenant as region.tenants spells it.}
      responses:
        '200': {description: The decision is stored., content: {application/json: {schema: {type: object}, example: {status: success, data: {region: ap, tenant: default, regions: [cn, eu]}}}}}
        '400': {description: The region is still a peer or has not written the tenant.}
  /kv/browse/{name}:
    parameters: [{name: name, in: path, required: true, schema: {type: string}, example: config}]
    get:
      tags: [keyspaces]
      summary: Keys of all types with their sizes, or one key as the web UI shows it
      x-example: 'curl ''http://127.0.0.1:7480/kv/browse/config?prefix=db/'''
      parameters:
        - {name: prefix, in: query, schema: {type: string}}
        - {name: after, in: query, schema: {type: string}, description: 'The next of the page before, which may have been empty.'}
        - {name: limit, in: query, schema: {type: integer, default: 100, maximum: 1000}}
        - {name: key, in: query, schema: {type: string}, description: 'Shows this key: the first 256 KiB of a string, or about 100 elements.'}
        - {name: from, in: query, schema: {type: string}, description: 'With key, the next of the page of elements before. In a count, only the names behind this name.'}
        - {name: separators, in: query, schema: {type: string}, description: 'Counts keys in groups, which end at the first of these characters behind prefix. The response is one step of the count: its first names (groups, then keys), and its total keys and bytes. Add up the steps until there is no next, and keep the first limit names.'}
        - {name: match, in: query, schema: {type: string}, description: 'Counts only keys that match this pattern of SCAN. The response is as with separators.'}
        - {name: type, in: query, schema: {type: string, enum: [string, hash, list, set, zset, stream]}, description: 'Counts only keys of this type. The response is as with separators.'}
        - {name: download, in: query, schema: {type: boolean}, description: Sends the whole string of key.}
        - {name: size, in: query, schema: {type: boolean}, description: 'Tells the size of a keyspace of engine disk or crdt, over all shards.'}
      responses:
        '200': {description: 'rows and next; or the key with its type, size, etag, expires, and value64 or elements. A field that expires has expires, in Unix milliseconds. refusals says which edits cannot work.'}
        '404': {description: There is no such key.}
    post:
      tags: [keyspaces]
      summary: Changes a key or an element, if it is still as it was shown
      x-example: 'curl -d ''{"op":"create","value64":"b24="}'' ''http://127.0.0.1:7480/kv/browse/config?key=debug'''
      parameters: [{name: key, in: query, required: true, schema: {type: string}}]
      requestBody:
        description: >-
          op is create (type, name64, value64, ttl, content_type); set (etag, value64), expire (etag, ttl) or delete (etag);
          or add_element, set_element or delete_element (type, name64, value64, and old64, the value that was shown).
          With anyway, delete and delete_element ignore a changed value, except in a list.
          A change keeps the expiry and the content type. It needs the scopes read and write.
        content: {application/json: {schema: {type: object}}}
      responses:
        '204': {description: Done.}
        '409': {description: The op is among the refusals of the key.}
        '412': {description: 'The key or element has changed, or exists already. Nothing was written.'}
  /kv/etcd:
    get:
      tags: [keyspaces]
      summary: The keys of etcd with their revisions and leases, or one of them
      x-example: 'curl ''http://127.0.0.1:7480/kv/etcd?prefix=db/'''
      x-answer: 404
      parameters:
        - {name: prefix, in: query, schema: {type: string}}
        - {name: after, in: query, schema: {type: string}, description: 'The next of the page before, which may have been empty.'}
        - {name: limit, in: query, schema: {type: integer, default: 100, maximum: 1000}}
        - {name: key, in: query, schema: {type: string}, description: 'Shows this key: the first 256 KiB of a string, or about 100 elements.'}
        - {name: from, in: query, schema: {type: string}, description: 'With key, the next of the page of elements before. In a count, only the names behind this name.'}
        - {name: separators, in: query, schema: {type: string}, description: 'Counts keys in groups, which end at the first of these characters behind prefix. The response is one step of the count: its first names (groups, then keys), and its total keys and bytes. Add up the steps until there is no next, and keep the first limit names.'}
        - {name: match, in: query, schema: {type: string}, description: 'Counts only keys that match this pattern of SCAN. The response is as with separators.'}
        - {name: type, in: query, schema: {type: string, enum: [string, hash, list, set, zset, stream]}, description: 'Counts only keys of this type. The response is as with separators.'}
        - {name: download, in: query, schema: {type: boolean}, description: Sends the whole string of key.}
      responses:
        '200': {description: 'rows and next; or the key with its type, size, etag, expires, and value64 or elements. refusals says which edits cannot work.'}
        '404': {description: 'There is no such key, or no etcd.listen.'}
    post:
      tags: [keyspaces]
      summary: Changes a key of etcd, if it is still as it was shown
      x-example: 'curl -d ''{"op":"create","value64":"b24="}'' ''http://127.0.0.1:7480/kv/etcd?key=debug'''
      x-answer: 404
      parameters: [{name: key, in: query, required: true, schema: {type: string}}]
      requestBody:
        description: As at /kv/browse, for strings. set keeps the lease, and a ttl grants a new one.
        content: {application/json: {schema: {type: object}}}
      responses:
        '204': {description: Done.}
        '409': {description: The op is among the refusals of the key.}
        '412': {description: 'The key or element has changed, or exists already. Nothing was written.'}
        '404': {description: The node has no etcd.listen.}
  /kv/hot:
    get:
      tags: [keyspaces]
      summary: 'The keys that stand out in the last 10 to 20 seconds, on all nodes'
      x-example: 'curl http://127.0.0.1:7480/kv/hot'
      parameters:
        - {name: limit, in: query, schema: {type: integer, default: 100, maximum: 1000}}
        - {name: keyspace, in: query, schema: {type: string}}
      responses:
        '200': {description: Hottest first., content: {application/json: {schema: {type: object}, example: {keys: [{keyspace: sessions, key: 'user:7', per_second: 1712.5, share: 0.31}], nodes: 1, unreached: []}}}}
  /kv/topics:
    get:
      tags: [keyspaces]
      summary: 'A page of topics, by name'
      x-example: 'curl http://127.0.0.1:7480/kv/topics'
      parameters:
        - {name: limit, in: query, schema: {type: integer, default: 100, maximum: 1000}}
        - {name: after, in: query, schema: {type: string}, description: 'A name, or the next of the page before.'}
        - {name: prefix, in: query, schema: {type: string}, description: Only names that begin with it.}
      responses:
        '200': {description: Topics; next is the after of the next page., content: {application/json: {schema: {type: object}, example: {topics: [{name: orders, length: 1, groups: []}]}}}}
        '429': {$ref: '#/components/responses/Later'}
  /kv/topics/{topic}:
    parameters: [{name: topic, in: path, required: true, schema: {type: string}, example: orders}]
    get:
      tags: [keyspaces]
      summary: 'A topic''s settings, length and groups'
      x-example: 'curl http://127.0.0.1:7480/kv/topics/returns'
      x-answer: 404
      responses:
        '200': {description: Its state., content: {application/json: {schema: {type: object}, example: {name: returns, settings: {ack_timeout: 30s}, length: 3, groups: [{name: billing, lag: 2, pending: 1}]}}}}
        '404': {description: There is no such topic or group.}
        '429': {$ref: '#/components/responses/Later'}
    put:
      tags: [keyspaces]
      summary: 'Creates a topic, or replaces its settings'
      x-example: 'curl -X PUT -d ''{"max_age":"7d","max_deliveries":5}'' http://127.0.0.1:7480/kv/topics/orders'
      requestBody: {content: {application/json: {schema: {type: object}, example: {max_age: 7d, ack_timeout: 30s, max_deliveries: 5, dead_letter: orders.dead}}}}
      responses:
        '200': {description: The settings were replaced.}
        '201': {description: The topic is new.}
        '400': {description: A setting is refused.}
        '429': {$ref: '#/components/responses/Later'}
        '507': {description: The memory is full.}
    delete:
      tags: [keyspaces]
      summary: 'Removes a topic with its messages and groups'
      x-example: 'curl -X DELETE http://127.0.0.1:7480/kv/topics/orders'
      responses:
        '204': {description: It is not there any more.}
        '429': {$ref: '#/components/responses/Later'}
  /kv/topics/{topic}/messages:
    parameters: [{name: topic, in: path, required: true, schema: {type: string}, example: orders}]
    get:
      tags: [keyspaces]
      summary: 'Messages after an id, without a group'
      x-example: 'curl ''http://127.0.0.1:7480/kv/topics/returns/messages?after=end&wait=30s'''
      x-answer: 404
      parameters:
        - {name: limit, in: query, schema: {type: integer, default: 100, maximum: 1000}}
        - {name: wait, in: query, schema: {type: string}, description: 'How long to wait for a message, at most 1m.', example: 30s}
        - {name: after, in: query, schema: {type: string, default: start}, description: 'start, end or an id.'}
        - {name: back, in: query, schema: {type: integer, maximum: 1000}, description: Begins so many messages before after.}
        - {name: Last-Event-ID, in: header, schema: {type: string}}
      responses:
        '200': {description: 'Messages; with Accept: text/event-stream, an event for each.', content: {application/json: {schema: {type: object}, example: {messages: [{id: 1767225600000-0, data: order 17}], next: 1767225600000-0}}, text/event-stream: {schema: {type: string}}}}
        '404': {description: There is no such topic or group.}
        '429': {$ref: '#/components/responses/Later'}
    post:
      tags: [keyspaces]
      summary: 'Publishes the body as a message'
      x-example: 'curl -d ''order 17'' http://127.0.0.1:7480/kv/topics/orders/messages'
      requestBody: {content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '201': {description: It is durable., content: {application/json: {schema: {type: object}, example: {id: 1767225600000-0}}}}
        '413': {description: It is too large.}
        '429': {$ref: '#/components/responses/Later'}
        '507': {description: The memory is full.}
  /kv/topics/{topic}/batch:
    parameters: [{name: topic, in: path, required: true, schema: {type: string}, example: orders}]
    post:
      tags: [keyspaces]
      summary: 'Publishes several messages, all or none'
      x-example: 'curl -d ''{"messages":[{"data":"a"},{"data64":"AP8="}]}'' http://127.0.0.1:7480/kv/topics/orders/batch'
      requestBody: {required: true, content: {application/json: {schema: {type: object}, example: {messages: [{data: a, fields: {trace: a1}}]}}}}
      responses:
        '201': {description: They are durable., content: {application/json: {schema: {type: object}, example: {ids: [1767225600000-0]}}}}
        '413': {description: It is too large.}
        '429': {$ref: '#/components/responses/Later'}
        '507': {description: The memory is full.}
  /kv/topics/{topic}/messages/{id}:
    parameters: [{name: topic, in: path, required: true, schema: {type: string}, example: orders.dead}, {name: id, in: path, required: true, schema: {type: string}, example: 1767225600000-0}]
    delete:
      tags: [keyspaces]
      summary: 'Removes one message, such as a dead letter'
      x-example: 'curl -X DELETE http://127.0.0.1:7480/kv/topics/orders.dead/messages/1767225600000-0'
      responses:
        '204': {description: It is not there any more.}
        '429': {$ref: '#/components/responses/Later'}
  /kv/topics/{topic}/messages/{id}/revive:
    parameters: [{name: topic, in: path, required: true, schema: {type: string}, example: orders.dead}, {name: id, in: path, required: true, schema: {type: string}, example: 1767225600000-0}]
    post:
      tags: [keyspaces]
      summary: 'Moves a dead letter back to its topic, as a new message'
      x-example: 'curl -X POST http://127.0.0.1:7480/kv/topics/orders.dead/messages/1767225600000-0/revive'
      x-answer: 404
      responses:
        '201': {description: The topic and the new id., content: {application/json: {schema: {type: object}, example: {topic: orders, id: 1767225660000-0}}}}
        '404': {description: There is no such topic or message.}
        '409': {description: The message is no dead letter.}
        '429': {$ref: '#/components/responses/Later'}
  /kv/topics/{topic}/groups/{group}:
    parameters: [{name: topic, in: path, required: true, schema: {type: string}, example: orders}, {name: group, in: path, required: true, schema: {type: string}, example: billing}]
    get:
      tags: [keyspaces]
      summary: 'A group''s lag, consumers and oldest pending messages'
      x-example: 'curl http://127.0.0.1:7480/kv/topics/returns/groups/billing'
      x-answer: 404
      parameters:
        - {name: limit, in: query, schema: {type: integer, default: 100, maximum: 1000}}
      responses:
        '200': {description: Its state., content: {application/json: {schema: {type: object}, example: {name: billing, lag: 2, pending: 0}}}}
        '404': {description: There is no such topic or group.}
        '429': {$ref: '#/components/responses/Later'}
    put:
      tags: [keyspaces]
      summary: 'Creates a group, and its topic if need be'
      x-example: 'curl -X PUT http://127.0.0.1:7480/kv/topics/orders/groups/billing'
      requestBody: {content: {application/json: {schema: {type: object}, example: {after: end}}}}
      responses:
        '200': {description: It exists and stays as it is.}
        '201': {description: It is new.}
        '429': {$ref: '#/components/responses/Later'}
        '507': {description: The memory is full.}
    delete:
      tags: [keyspaces]
      summary: 'Removes a group'
      x-example: 'curl -X DELETE http://127.0.0.1:7480/kv/topics/orders/groups/billing'
      responses:
        '204': {description: It is not there any more.}
        '429': {$ref: '#/components/responses/Later'}
  /kv/topics/{topic}/groups/{group}/messages:
    parameters: [{name: topic, in: path, required: true, schema: {type: string}, example: orders}, {name: group, in: path, required: true, schema: {type: string}, example: billing}]
    get:
      tags: [keyspaces]
      summary: 'Delivers messages to a consumer; needs the scopes read and write'
      x-example: 'curl ''http://127.0.0.1:7480/kv/topics/returns/groups/billing/messages?wait=30s'''
      x-answer: 404
      parameters:
        - {name: limit, in: query, schema: {type: integer, default: 100, maximum: 1000}}
        - {name: wait, in: query, schema: {type: string}, description: 'How long to wait for a message, at most 1m.', example: 30s}
        - {name: consumer, in: query, schema: {type: string}, description: A stream of events needs it.}
      responses:
        '200': {description: 'Messages; with Accept: text/event-stream, an event for each.', content: {application/json: {schema: {type: object}, example: {messages: [{id: 1767225600000-0, data: order 17, deliveries: 1}]}}, text/event-stream: {schema: {type: string}}}}
        '404': {description: There is no such topic or group.}
        '429': {$ref: '#/components/responses/Later'}
  /kv/topics/{topic}/groups/{group}/ack:
    parameters: [{name: topic, in: path, required: true, schema: {type: string}, example: orders}, {name: group, in: path, required: true, schema: {type: string}, example: billing}]
    post:
      tags: [keyspaces]
      summary: 'Acknowledges messages'
      x-example: 'curl -d ''{"ids":["1767225600000-0"]}'' http://127.0.0.1:7480/kv/topics/returns/groups/billing/ack'
      x-answer: 404
      requestBody: {required: true, content: {application/json: {schema: {type: object}, example: {ids: [1767225600000-0]}}}}
      responses:
        '200': {description: How many were pending., content: {application/json: {schema: {type: object}, example: {acked: 1}}}}
        '404': {description: There is no such topic or group.}
  /kv/topics/{topic}/groups/{group}/nack:
    parameters: [{name: topic, in: path, required: true, schema: {type: string}, example: orders}, {name: group, in: path, required: true, schema: {type: string}, example: billing}]
    post:
      tags: [keyspaces]
      summary: 'Gives messages back, to be delivered again'
      x-example: 'curl -d ''{"ids":["1767225600000-0"],"delay":"10s"}'' http://127.0.0.1:7480/kv/topics/returns/groups/billing/nack'
      x-answer: 404
      requestBody: {required: true, content: {application/json: {schema: {type: object}, example: {ids: [1767225600000-0], delay: 10s}}}}
      responses:
        '200': {description: How many were pending., content: {application/json: {schema: {type: object}, example: {nacked: 1}}}}
        '404': {description: There is no such topic or group.}
  /kv/docs:
    get:
      tags: [keyspaces]
      summary: 'Collections with sizes and indexes, slow queries, imports and exports'
      x-example: 'curl http://127.0.0.1:7480/kv/docs'
      parameters: [{name: database, in: query, schema: {type: string}}]
      responses: {'200': {description: 'The overview of all nodes.'}}
  /kv/docs/{collection}:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'A page of documents'
      x-example: 'curl ''http://127.0.0.1:7480/kv/docs/users?sort=-age&limit=10'''
      parameters: [{name: filter, in: query, schema: {type: string}}, {name: projection, in: query, schema: {type: string}}, {name: sort, in: query, schema: {type: string}}, {name: skip, in: query, schema: {type: integer}}, {name: limit, in: query, schema: {type: integer}}, {name: hint, in: query, schema: {type: string}}, {$ref: '#/components/parameters/collation'}, {$ref: '#/components/parameters/let'}, {name: cursor, in: query, schema: {type: string}}, {name: exact, in: query, schema: {type: boolean}, description: 'Wraps each int64, so that every value keeps its type when it is written again.'}]
      responses: {'200': {description: 'documents, and a cursor if more follow.'}, '400': {description: 'The request has a mistake; path names the place.'}}
    post:
      tags: [keyspaces]
      summary: 'Inserts a document, or an array of them'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users -d ''{"_id":1,"city":"New York","tags":["premium"]}'''
      requestBody: {description: 'Extended JSON.', content: {application/json: {schema: {}}}}
      responses: {'201': {description: 'The ids.'}, '400': {description: 'The request has a mistake; path names the place.'}, '409': {description: 'An id or a unique value exists.'}, '422': {description: 'The schema refuses it.'}}
    put:
      tags: [keyspaces]
      summary: 'Creates an empty collection'
      x-example: 'curl -X PUT http://127.0.0.1:7480/kv/docs/empty'
      parameters: [{$ref: '#/components/parameters/collation'}]
      responses: {'201': {description: 'Created.'}, '409': {description: 'It exists.'}}
    delete:
      tags: [keyspaces]
      summary: 'Drops a collection'
      x-example: 'curl -X DELETE http://127.0.0.1:7480/kv/docs/old'
      x-answer: 404
      responses: {'204': {description: 'Dropped.'}, '404': {description: 'There is no such collection.'}}
  /kv/docs/{collection}/{id}:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}, {name: id, in: path, required: true, schema: {type: string}, example: '1'}]
    get:
      tags: [keyspaces]
      summary: 'One document, with its ETag'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/1'
      parameters: [{name: projection, in: query, schema: {type: string}}, {$ref: '#/components/parameters/ifNoneMatch'}, {name: exact, in: query, schema: {type: boolean}, description: 'Wraps each int64, so that every value keeps its type when it is written again.'}]
      responses: {'200': {description: 'The document.'}, '304': {description: 'It has not changed.'}, '404': {description: 'There is none.'}}
    put:
      tags: [keyspaces]
      summary: 'Creates or replaces a document'
      x-example: 'curl -X PUT http://127.0.0.1:7480/kv/docs/users/42 -d ''{"name":"Ada"}'''
      parameters: [{$ref: '#/components/parameters/ifMatch'}, {$ref: '#/components/parameters/ifNoneMatch'}]
      requestBody: {description: 'Extended JSON.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'Replaced.'}, '201': {description: 'Created.'}, '412': {description: 'The condition fails.'}}
    patch:
      tags: [keyspaces]
      summary: 'Updates a document'
      x-example: 'curl -X PATCH http://127.0.0.1:7480/kv/docs/users/1 -d ''{"$inc":{"visits":1}}'''
      parameters: [{name: arrayFilters, in: query, schema: {type: string}}, {name: upsert, in: query, schema: {type: boolean}}, {name: projection, in: query, schema: {type: string}}, {$ref: '#/components/parameters/ifMatch'}]
      requestBody: {description: 'Operators, or an array of stages.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'The new document.'}, '201': {description: 'Created by upsert.'}, '404': {description: 'There is none.'}, '412': {description: 'The condition fails.'}}
    delete:
      tags: [keyspaces]
      summary: 'Deletes a document'
      x-example: 'curl -X DELETE http://127.0.0.1:7480/kv/docs/users/2'
      parameters: [{$ref: '#/components/parameters/ifMatch'}]
      responses: {'204': {description: 'Deleted.'}, '404': {description: 'There is none.'}, '412': {description: 'The condition fails.'}}
  /kv/docs/{collection}/_find:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'A page of documents'
      x-example: 'curl ''http://127.0.0.1:7480/kv/docs/users/_find?limit=10'''
      parameters: [{name: filter, in: query, schema: {type: string}}, {name: projection, in: query, schema: {type: string}}, {name: sort, in: query, schema: {type: string}}, {name: skip, in: query, schema: {type: integer}}, {name: limit, in: query, schema: {type: integer}}, {name: hint, in: query, schema: {type: string}}, {$ref: '#/components/parameters/collation'}, {$ref: '#/components/parameters/let'}, {name: cursor, in: query, schema: {type: string}}, {name: exact, in: query, schema: {type: boolean}, description: 'Wraps each int64, so that every value keeps its type when it is written again.'}]
      responses: {'200': {description: 'documents, and a cursor if more follow.'}, '400': {description: 'The request has a mistake; path names the place.'}}
    post:
      tags: [keyspaces]
      summary: 'A page of documents'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_find -d ''{"filter":{"city":"New York"}}'''
      requestBody: {description: 'The parameters of GET as the fields of a document.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'documents, and a cursor if more follow.'}, '400': {description: 'The request has a mistake; path names the place.'}}
  /kv/docs/{collection}/_count:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'Counts documents'
      x-example: 'curl ''http://127.0.0.1:7480/kv/docs/users/_count'''
      parameters: [{name: filter, in: query, schema: {type: string}}, {name: skip, in: query, schema: {type: integer}}, {name: limit, in: query, schema: {type: integer}}, {name: hint, in: query, schema: {type: string}}, {$ref: '#/components/parameters/collation'}, {$ref: '#/components/parameters/let'}]
      responses: {'200': {description: 'count.'}, '400': {description: 'The request has a mistake; path names the place.'}}
    post:
      tags: [keyspaces]
      summary: 'Counts documents'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_count -d ''{"filter":{"city":"New York"}}'''
      requestBody: {description: 'The parameters of GET as the fields of a document.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'count.'}, '400': {description: 'The request has a mistake; path names the place.'}}
  /kv/docs/{collection}/_distinct:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'The distinct values of a field'
      x-example: 'curl ''http://127.0.0.1:7480/kv/docs/users/_distinct?field=city'''
      parameters: [{name: field, in: query, schema: {type: string}}, {name: filter, in: query, schema: {type: string}}, {$ref: '#/components/parameters/collation'}, {$ref: '#/components/parameters/let'}]
      responses: {'200': {description: 'values.'}, '400': {description: 'The request has a mistake; path names the place.'}}
    post:
      tags: [keyspaces]
      summary: 'The distinct values of a field'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_distinct -d ''{"field":"tags"}'''
      requestBody: {description: 'The parameters of GET as the fields of a document.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'values.'}, '400': {description: 'The request has a mistake; path names the place.'}}
  /kv/docs/{collection}/_aggregate:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'Runs a pipeline'
      x-example: 'curl ''http://127.0.0.1:7480/kv/docs/users/_aggregate?pipeline=%5B%5D'''
      parameters: [{name: pipeline, in: query, schema: {type: string}}, {name: limit, in: query, schema: {type: integer}}, {name: hint, in: query, schema: {type: string}}, {$ref: '#/components/parameters/collation'}, {$ref: '#/components/parameters/let'}]
      responses: {'200': {description: 'documents, streamed.'}, '400': {description: 'The request has a mistake; path names the place.'}}
    post:
      tags: [keyspaces]
      summary: 'Runs a pipeline'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_aggregate -d ''[{"$sortByCount":"$city"}]'''
      requestBody: {description: 'The parameters of GET as the fields of a document.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'documents, streamed.'}, '400': {description: 'The request has a mistake; path names the place.'}}
  /kv/docs/{collection}/_explain:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'Runs a query or a pipeline and says how'
      x-example: 'curl ''http://127.0.0.1:7480/kv/docs/users/_explain?sort=city'''
      parameters: [{name: filter, in: query, schema: {type: string}}, {name: projection, in: query, schema: {type: string}}, {name: sort, in: query, schema: {type: string}}, {name: skip, in: query, schema: {type: integer}}, {name: limit, in: query, schema: {type: integer}}, {name: hint, in: query, schema: {type: string}}, {$ref: '#/components/parameters/collation'}, {$ref: '#/components/parameters/let'}, {name: pipeline, in: query, schema: {type: string}}]
      responses: {'200': {description: 'The plan, the rejected ones, and what was examined.'}, '400': {description: 'The request has a mistake; path names the place.'}}
    post:
      tags: [keyspaces]
      summary: 'Runs a query or a pipeline and says how'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_explain -d ''{"filter":{"city":"New York"}}'''
      requestBody: {description: 'The parameters of GET as the fields of a document.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'The plan, the rejected ones, and what was examined.'}, '400': {description: 'The request has a mistake; path names the place.'}}
  /kv/docs/{collection}/_export:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'Streams documents as JSON lines, a JSON array or CSV'
      x-example: 'curl ''http://127.0.0.1:7480/kv/docs/users/_export?format=csv'''
      parameters: [{name: filter, in: query, schema: {type: string}}, {name: projection, in: query, schema: {type: string}}, {name: sort, in: query, schema: {type: string}}, {name: skip, in: query, schema: {type: integer}}, {name: limit, in: query, schema: {type: integer}}, {name: hint, in: query, schema: {type: string}}, {$ref: '#/components/parameters/collation'}, {$ref: '#/components/parameters/let'}, {name: format, in: query, schema: {type: string}}, {name: fields, in: query, schema: {type: string}}, {name: delimiter, in: query, schema: {type: string}}, {name: canonical, in: query, schema: {type: boolean}}, {name: exact, in: query, schema: {type: boolean}, description: 'In CSV, puts no apostrophe before text that looks like a formula.'}, {name: pipeline, in: query, schema: {type: string}, description: 'Exports the results of these stages.'}, {name: whole, in: query, schema: {type: boolean}, description: 'Fails at a damaged document instead of skipping it.'}]
      responses: {'200': {description: 'The file.'}, '400': {description: 'The request has a mistake; path names the place.'}}
    post:
      tags: [keyspaces]
      summary: 'Streams documents as JSON lines, a JSON array or CSV'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_export -d ''{"filter":{"city":"New York"}}'''
      requestBody: {description: 'The parameters of GET as the fields of a document.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'The file.'}, '400': {description: 'The request has a mistake; path names the place.'}}
  /kv/docs/{collection}/_import:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    post:
      tags: [keyspaces]
      summary: 'Stores JSON lines, a JSON array or CSV of any size'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_import --data-binary ''{"_id":2,"city":"Boston"}'''
      parameters: [{name: format, in: query, schema: {type: string}}, {name: mode, in: query, schema: {type: string}}, {name: delimiter, in: query, schema: {type: string}}, {name: decimal, in: query, schema: {type: string}}, {name: types, in: query, schema: {type: string}}, {name: fields, in: query, schema: {type: string}}, {name: charset, in: query, schema: {type: string}}, {name: exact, in: query, schema: {type: boolean}, description: 'In CSV, keeps an apostrophe before text that looks like a formula.'}]
      requestBody: {description: 'The file, which may be compressed.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'All documents are stored.'}, '400': {description: 'Some are not; errors names their lines.'}}
    get:
      tags: [keyspaces]
      summary: 'The progress of running and recent imports'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_import'
      responses: {'200': {description: 'imports.'}}
  /kv/docs/{collection}/_update:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    post:
      tags: [keyspaces]
      summary: 'Updates the first or all matching documents'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_update -d ''{"filter":{},"update":{"$set":{"active":true}},"many":true}'''
      requestBody: {description: 'filter, update or replacement, arrayFilters, many, upsert, sort, hint, return, projection, collation, let.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'matched and modified.'}, '400': {description: 'The request has a mistake; path names the place.'}}
  /kv/docs/{collection}/_delete:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    post:
      tags: [keyspaces]
      summary: 'Deletes the first or all matching documents'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_delete -d ''{"filter":{"active":false},"many":true}'''
      requestBody: {description: 'filter, many, sort, hint, return, projection, collation, let.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'deleted.'}, '400': {description: 'The request has a mistake; path names the place.'}}
  /kv/docs/{collection}/_info:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'Sizes, indexes and schema of a collection'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_info'
      responses: {'200': {description: 'As in the overview.'}, '404': {description: 'There is no such collection.'}}
  /kv/docs/{collection}/_rename:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    post:
      tags: [keyspaces]
      summary: 'Renames a collection'
      x-example: 'curl -X POST ''http://127.0.0.1:7480/kv/docs/empty/_rename?to=drafts'''
      requestBody: {description: 'to, and replace to drop a collection of that name.', content: {application/json: {schema: {}}}}
      responses: {'204': {description: 'Renamed.'}, '404': {description: 'There is no such collection.'}, '409': {description: 'The new name exists.'}}
  /kv/docs/{collection}/_indexes:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'The indexes with their state and use'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_indexes'
      responses: {'200': {description: 'indexes.'}, '404': {description: 'There is no such collection.'}}
    post:
      tags: [keyspaces]
      summary: 'Builds an index, or an array of them'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_indexes -d ''{"key":{"city":1}}'''
      parameters: [{name: wait, in: query, schema: {type: boolean}}]
      requestBody: {description: 'key, name, unique, sparse, partialFilterExpression, expireAfterSeconds.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'They exist.'}, '201': {description: 'Built.'}, '202': {description: 'They are being built.'}, '409': {description: 'Values are not unique, or the name is taken.'}}
  /kv/docs/{collection}/_indexes/{index}:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}, {name: index, in: path, required: true, schema: {type: string}, example: city_1}]
    delete:
      tags: [keyspaces]
      summary: 'Drops an index'
      x-example: 'curl -X DELETE http://127.0.0.1:7480/kv/docs/users/_indexes/city_1'
      responses: {'204': {description: 'Dropped.'}, '404': {description: 'There is none.'}}
  /kv/docs/{collection}/_verify:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'Compares indexes and counters with a rebuild'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_verify'
      responses: {'200': {description: 'problems is empty if all is sound.'}, '404': {description: 'There is no such collection.'}}
  /kv/docs/{collection}/_schema:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'The versions of the schema, and the progress of its migration'
      x-example: 'curl http://127.0.0.1:7480/kv/docs/users/_schema'
      responses: {'200': {description: 'versions and migration.'}, '404': {description: 'There is no such collection.'}}
    put:
      tags: [keyspaces]
      summary: 'Adds a version of the schema'
      x-example: 'curl -X PUT http://127.0.0.1:7480/kv/docs/orders/_schema -d ''{"schema":{"required":["total"]}}'''
      requestBody: {description: 'schema or validator, action, level, migration, version.', content: {application/json: {schema: {}}}}
      responses: {'200': {description: 'version.'}, '400': {description: 'The request has a mistake; path names the place.'}, '412': {description: 'The next version is another one.'}}
  /kv/docs/{collection}/_watch:
    parameters: [{name: collection, in: path, required: true, schema: {type: string}, example: users}]
    get:
      tags: [keyspaces]
      summary: 'The changes of a collection as server-sent events'
      x-example: 'curl ''http://127.0.0.1:7480/kv/docs/users/_watch?after=id-of-an-event'''
      x-answer: 400
      parameters: [{name: after, in: query, schema: {type: string}}, {name: filter, in: query, schema: {type: string}}, {name: lookup, in: query, schema: {type: boolean}}]
      responses: {'200': {description: 'Events.'}, '400': {description: 'after is no id of an event.'}, '410': {description: 'The changes after it are not kept.'}}
  /-/healthy: {get: {tags: [status], summary: 200 as long as the process lives, security: [{}], x-example: 'curl http://127.0.0.1:7480/-/healthy', responses: {'200': {description: Alive.}}}}
  /-/ready: {get: {tags: [status], summary: 200 when the node serves queries; it accepts writes earlier, security: [{}], x-example: 'curl http://127.0.0.1:7480/-/ready', parameters: [{name: strict, in: query, schema: {type: boolean}, description: A node of a cluster that serves only stale reads is not ready., example: true}, {name: copies, in: query, schema: {type: boolean}, description: Only keyspaces with copies count. They need no leader., example: true}], responses: {'200': {description: Ready.}, '503': {description: 'It starts or stops, or cannot serve in its cluster; the text says why.'}}}}
  /-/reload:
    post: &reload {tags: [admin], summary: Reads the configuration again, x-example: 'curl -X POST http://127.0.0.1:7480/-/reload', responses: {'200': {description: Done.}, '403': {description: Needs --web.enable-lifecycle.}, '500': {description: 'The configuration has a mistake, and nothing has changed; or a rule file has one, and everything else is in force.'}}}
    put: *reload
  /-/quit:
    post: &quit {tags: [admin], summary: Stops the node, x-example: 'curl -X POST http://127.0.0.1:7480/-/quit', responses: {'200': {description: It stops.}, '403': {description: Needs --web.enable-lifecycle.}}}
    put: *quit
  /metrics: {get: {tags: [status], summary: 'The node''s own metrics, text or OpenMetrics', x-example: 'curl http://127.0.0.1:7480/metrics', responses: {'200': *exposition}}}
  /alertmanager/-/healthy: {get: {tags: [alertmanager], summary: 200 as long as the process lives, security: [{}], x-example: 'curl http://127.0.0.1:7480/alertmanager/-/healthy', x-answer: 404, responses: {'200': {description: Alive.}, '404': &alertmanagerOff {description: The embedded Alertmanager is off.}}}}
  /alertmanager/-/ready: {get: {tags: [alertmanager], summary: 200 when the node is ready, security: [{}], x-example: 'curl http://127.0.0.1:7480/alertmanager/-/ready', x-answer: 404, responses: {'200': {description: Ready.}, '404': *alertmanagerOff, '503': {description: It starts or stops.}}}}
  /alertmanager/-/reload:
    post: &alertmanagerReload {tags: [alertmanager], summary: Reads the whole configuration again, x-example: 'curl -X POST http://127.0.0.1:7480/alertmanager/-/reload', x-answer: 403, responses: {'200': {description: Done.}, '403': {description: Needs --web.enable-lifecycle.}, '404': *alertmanagerOff, '500': {description: A file has a mistake.}}}
    put: *alertmanagerReload
  /alertmanager/metrics: {get: {tags: [alertmanager], summary: The metrics of the embedded Alertmanager and of the process, x-example: 'curl http://127.0.0.1:7480/alertmanager/metrics', x-answer: 404, responses: {'200': *exposition, '404': *alertmanagerOff}}}
  /version: {get: {tags: [status], summary: 'Version, revision, build date and Go version', x-example: 'curl http://127.0.0.1:7480/version', responses: {'200': {description: As JSON., content: {application/json: {schema: {type: object}, example: {version: development}}}}}}}
  /debug/pprof/:
    get: {tags: [admin], summary: 'A list of profiles, with --web.enable-pprof', x-example: 'curl http://127.0.0.1:7480/debug/pprof/', responses: {'200': {description: A page.}}}
  /debug/pprof/{profile}:
    x-route: /debug/pprof/*
    parameters: [{name: profile, in: path, required: true, schema: {type: string}, example: heap}]
    get: &profile {tags: [admin], summary: 'A profile, with --web.enable-pprof', x-example: 'curl -o heap.pprof http://127.0.0.1:7480/debug/pprof/heap', responses: {'200': {description: For go tool pprof., content: {application/octet-stream: {schema: {type: string, format: binary}}}}}}
    post: *profile
  /: {get: {tags: [pages], summary: The web UI, x-example: 'curl http://127.0.0.1:7480/', responses: {'200': {description: Its page., content: {text/html: {schema: {type: string}}}}}}}
  /graph: {get: {tags: [pages], summary: 'The Query page, for links to Prometheus', x-example: 'curl http://127.0.0.1:7480/graph', responses: {'200': {description: The web UI., content: {text/html: {schema: {type: string}}}}}}}
  /alerts: {get: {tags: [pages], summary: 'The Alerts page, for links to Prometheus', x-example: 'curl http://127.0.0.1:7480/alerts', responses: {'200': {description: The web UI., content: {text/html: {schema: {type: string}}}}}}}
  /rules: {get: {tags: [pages], summary: 'The Rules page, for links to Prometheus', x-example: 'curl http://127.0.0.1:7480/rules', responses: {'200': {description: The web UI., content: {text/html: {schema: {type: string}}}}}}}
  /targets: {get: {tags: [pages], summary: 'The Targets page, for links to Prometheus', x-example: 'curl http://127.0.0.1:7480/targets', responses: {'200': {description: The web UI., content: {text/html: {schema: {type: string}}}}}}}
  /service-discovery: {get: {tags: [pages], summary: 'The Targets page, for links to Prometheus', x-example: 'curl http://127.0.0.1:7480/service-discovery', responses: {'200': {description: The web UI., content: {text/html: {schema: {type: string}}}}}}}
  /config: {get: {tags: [pages], summary: 'The Status page, for links to Prometheus', x-example: 'curl http://127.0.0.1:7480/config', responses: {'200': {description: The web UI., content: {text/html: {schema: {type: string}}}}}}}
  /flags: {get: {tags: [pages], summary: 'The Status page, for links to Prometheus', x-example: 'curl http://127.0.0.1:7480/flags', responses: {'200': {description: The web UI., content: {text/html: {schema: {type: string}}}}}}}
  /status: {get: {tags: [pages], summary: 'The Status page, for links to Prometheus', x-example: 'curl http://127.0.0.1:7480/status', responses: {'200': {description: The web UI., content: {text/html: {schema: {type: string}}}}}}}
  /tsdb-status: {get: {tags: [pages], summary: 'The Cardinality page, for links to Prometheus', x-example: 'curl http://127.0.0.1:7480/tsdb-status', responses: {'200': {description: The web UI., content: {text/html: {schema: {type: string}}}}}}}
  /assets/{file}:
    x-route: /assets/*
    parameters: [{name: file, in: path, required: true, schema: {type: string}, description: 'As the page names it, with a checksum.', example: nothing.js}]
    get: {tags: [pages], summary: 'Its programs and styles, at addresses that change with them', x-example: 'curl http://127.0.0.1:7480/assets/nothing.js', x-answer: 404, responses: {'200': {description: JavaScript or CSS.}, '404': {description: This version of the application has no such file.}}}
components:
  securitySchemes:
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer}
  parameters:
    w: {name: w, in: query, schema: {type: integer}, description: 'With regions or copies: how many sites a write waits for.'}
    r: {name: r, in: query, schema: {type: integer}, description: 'With regions or copies: how many sites a read asks.'}
    readHome: {name: read, in: query, schema: {type: string, enum: [home]}, description: The home region of the keys answers.}
    force: {name: force, in: query, schema: {type: boolean}, description: Also drop replicated keys whose last change no other region has.}
    gaps: {name: gaps, in: query, schema: {type: string, enum: [allow, deny]}, description: 'With deny, return 422 if the answer meets any gap. The header or trailer X-Varve-Gaps names the gaps.'}
    denyPartial: {name: deny_partial_response, in: query, schema: {type: boolean}, description: Return 422 if samples are gone or damaged.}
    labelFilter: {name: extra_label, in: query, schema: {type: array, items: {type: string}}, explode: true, description: 'name=value: only series with all these labels count.'}
    filters: {name: 'extra_filters[]', in: query, schema: {type: array, items: {type: string}}, explode: true, description: Only series that fit one of these selectors count.}
    partial: {name: partial, in: query, schema: {type: string, enum: [allow, deny]}, description: 'With allow, a read answers without the shards that are unavailable, and lists them in X-Varve-Partial.'}
    tenant: {name: X-Scope-OrgID, in: header, schema: {type: string, default: anonymous}, description: 'The tenant. Queries, series, labels and metadata also take a|b, or * for all.'}
    startTimestamps: {name: X-Prometheus-Use-Start-Timestamps, in: header, schema: {type: boolean}, description: Overrides query.use-start-timestamps.}
    extraLabel: {name: extra_label, in: query, schema: {type: array, items: {type: string}}, explode: true, description: 'name=value: a label of every series of the request.', example: [job=node]}
    query: {name: query, in: query, required: true, schema: {type: string}, description: PromQL., example: sum by (job) (up)}
    time: {name: time, in: query, schema: {type: string}, description: 'Seconds since 1970, or RFC 3339; now if absent.', example: '1893456000'}
    start: {name: start, in: query, schema: {type: string}, description: 'Seconds since 1970, or RFC 3339.', example: '1893452400'}
    end: {name: end, in: query, schema: {type: string}, description: 'Seconds since 1970, or RFC 3339.', example: '2030-01-01T00:00:00Z'}
    timeout: {name: timeout, in: query, schema: {type: string}, description: 'Less than query.timeout, if at all.', example: 10s}
    lookback: {name: lookback_delta, in: query, schema: {type: string}, example: 5m}
    limit: {name: limit, in: query, schema: {type: integer}, description: At most so many., example: 100}
    stats: {name: stats, in: query, schema: {type: string, enum: ['true', all]}, description: What the query took; all reports it by step and operator.}
    executor: {name: executor, in: query, schema: {type: string, enum: [reference]}, description: Uses Prometheus's engine.}
    dialect: {name: dialect, in: query, schema: {type: string, enum: [promql, metricsql]}, description: Overrides query.dialect.}
    resolution: {name: max_source_resolution, in: query, schema: {type: string}, description: 'The coarsest windows that are read in place of samples: auto, raw, or a width.', example: 5m}
    match: {name: 'match[]', in: query, schema: {type: array, items: {type: string}}, explode: true, description: Series selectors; several are alternatives., example: ['up{job="node"}']}
    metric: {name: metric, in: query, schema: {type: string}, example: up}
    collation: {name: collation, in: query, schema: {type: string}, description: 'How texts compare, as JSON.', example: '{"locale":"en","strength":2}'}
    let: {name: let, in: query, schema: {type: string}, description: 'Variables for expressions, as JSON.', example: '{"least":18}'}
    ifMatch: {name: If-Match, in: header, schema: {type: string}}
    ifNoneMatch: {name: If-None-Match, in: header, schema: {type: string}}
  responses:
    Error:
      description: 400 the request is invalid, 422 it cannot be evaluated or is over a limit, 503 it took too long, too much waits, or the node starts.
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}, example: {status: error, errorType: bad_data, error: 'invalid parameter "query": 1:3: parse error: unexpected end of input'}}}
    Refused:
      description: Samples break a rule, or the body cannot be read; what is valid is stored. Sending it again is no use.
      content: {text/plain: {schema: {type: string}, example: 'refused 1 samples (too_old): ...'}}
    Later:
      description: Too much, too early, or the disk is full. Send it again after Retry-After.
      headers: {Retry-After: {schema: {type: integer}}}
    Disabled:
      description: Needs --web.enable-admin-api. With Retry-After, the cause passes, as the lack of a leader does.
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}, example: {status: error, errorType: unavailable, error: admin APIs disabled}}}
  schemas:
    Success:
      type: object
      required: [status, data]
      properties:
        status: {type: string, enum: [success]}
        data: {}
        warnings: {type: array, items: {type: string}}
        infos: {type: array, items: {type: string}}
    Error:
      type: object
      required: [status, errorType, error]
      properties:
        status: {type: string, enum: [error]}
        errorType: {type: string}
        error: {type: string}
    Line:
      type: object
      required: [metric, values, timestamps]
      properties:
        metric: {type: object, additionalProperties: {type: string}}
        values: {type: array, items: {nullable: true}}
        timestamps: {type: array, items: {type: integer}, description: Milliseconds.}
