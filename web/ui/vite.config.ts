import { defineConfig } from 'vite'

// Assets have relative addresses and fixed names: the application works under
// any route prefix, and dist changes only where the source did.
export default defineConfig({
  base: './',
  build: {
    outDir: '../dist',
    emptyOutDir: true,
    target: 'es2022',
    modulePreload: false,
    // A page's style sheet comes with its code. A file that uses a sheet's classes must import that sheet.
    cssCodeSplit: true,
    // The licenses of the bundled packages require their texts in each copy.
    license: { fileName: 'licenses.txt' },
    rollupOptions: {
      output: {
        entryFileNames: 'app.js',
        chunkFileNames: ({ name, facadeModuleId }) => {
          // The PromQL parser, which the editor and the analysis share, is its package's index.es.
          if (name === 'index.es') return 'parser.js'
          return name === 'page' && facadeModuleId ? `${facadeModuleId.split('/').at(-2)}.js` : '[name].js'
        },
        // What the first page needs is one file. So are the small parts that a dashboard shares with other pages.
        codeSplitting: {
          groups: [
            { name: 'app', tags: ['$initial'], priority: 2 },
            { name: 'panels', test: /src\/(graph\/(figures|identity|intervals|links|union)|metrics\/query\/choices)\.ts/ },
            { name: 'saving', test: /src\/shared\/(action|form|same)\.(ts|css)/ },
            { name: 'shading', test: /src\/graph\/(colours|reduce|shading)\.ts/, priority: 1 },
          ],
        },
        assetFileNames: ({ names, originalFileNames }) =>
          (names[0] === 'page.css' ? `${originalFileNames[0].split('/').at(-2)}.css` : '[name][extname]'),
      },
    },
  },
  worker: { rollupOptions: { output: { entryFileNames: '[name].js' } } },
  server: {
    proxy: { '/api': 'http://127.0.0.1:7480', '/-': 'http://127.0.0.1:7480' },
  },
})
