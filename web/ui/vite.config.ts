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
    cssCodeSplit: false,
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
        // What the first page needs is one file.
        codeSplitting: { groups: [{ name: 'app', tags: ['$initial'] }] },
        assetFileNames: 'index[extname]',
      },
    },
  },
  server: {
    proxy: { '/api': 'http://127.0.0.1:7480', '/-': 'http://127.0.0.1:7480' },
  },
})
