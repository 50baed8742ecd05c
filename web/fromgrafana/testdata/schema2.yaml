apiVersion: dashboard.grafana.app/v2
kind: Dashboard
metadata: {name: shop}
spec:
  title: Shop
  timeSettings: {from: now-2h, to: now, autoRefresh: 1m}
  variables:
  - kind: QueryVariable
    spec:
      name: env
      hide: hideVariable
      current: {value: prod}
      query: {kind: DataQuery, group: prometheus, spec: {__legacyStringValue: label_values(env)}}
  - {kind: SwitchVariable, spec: {name: all, current: "0", enabledValue: "1", disabledValue: "0"}}
  elements:
    orders:
      kind: Panel
      spec:
        title: Orders
        vizConfig: {kind: VizConfig, group: table, spec: {fieldConfig: {defaults: {decimals: 1}}}}
        data:
          spec:
            queryOptions: {interval: 1m}
            transformations: [{kind: Transformation, group: organize, spec: {options: {renameByName: {Value: Count}}}}]
            queries:
            - spec: {refId: A, query: {kind: DataQuery, group: prometheus, spec: {expr: orders, format: table, instant: true}}}
            - spec: {refId: B, hidden: true, query: {kind: DataQuery, group: prometheus, spec: {expr: secret}}}
    early: # as v2alpha1 writes a panel
      spec:
        vizConfig: {kind: timeseries}
        data: {spec: {queries: [{spec: {query: {kind: prometheus, spec: {expr: up}}}}, {spec: {query: {kind: loki, spec: {expr: x}}}}]}}
    shared: {kind: LibraryPanel, spec: {libraryPanel: {uid: x, name: Shared}}}
  layout:
    kind: TabsLayout
    spec:
      tabs:
      - spec:
          title: Sales
          layout: {kind: GridLayout, spec: {items: [{spec: {x: 0, y: 0, width: 8, height: 4, element: {name: orders}}}]}}
      - spec:
          title: Hosts
          variables: [{kind: TextVariable, spec: {name: env}}]
          layout:
            kind: RowsLayout
            spec:
              rows:
              - spec:
                  title: EU
                  layout: {kind: AutoGridLayout, spec: {items: [{spec: {element: {name: early}}}, {spec: {element: {name: shared}}}]}}
