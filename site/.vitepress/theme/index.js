import DefaultTheme from 'vitepress/theme';
import { h } from 'vue';
import TransactionDiagram from './transaction-diagram.vue';
import './styles.css';

export default {
  extends: DefaultTheme,
  Layout: () => h(DefaultTheme.Layout, null, { 'home-hero-image': () => h(TransactionDiagram) }),
};
